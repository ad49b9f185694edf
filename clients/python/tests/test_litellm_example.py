"""Runs examples/llm-gateway, and follows the LiteLLM page, which shows the same files."""

import os
import re
import shutil
import subprocess
from contextlib import closing
from dataclasses import replace
from http.client import HTTPConnection

import pytest
from litellm_proxy import PATIENCE, ROOT, START_PATIENCE, run_proxy, start_proxy
from litellm_user import full

EXAMPLE = ROOT / "examples/llm-gateway"
PAGE = (ROOT / "docs/integrations/litellm.md").read_text()
HELLO = {"model": "large", "messages": [{"role": "user", "content": "hello"}], "max_tokens": 100}


def block(text):
    return next(it for it in re.findall(r"(?s)```\w+\n(.*?)```", PAGE) if text in it)


def test_the_story_goes_as_told_with_an_installed_program(tmp_path):
    (tmp_path / "quorate").symlink_to(os.environ["QUORATE_BIN"])
    environment = {name: value for name, value in os.environ.items() if name not in ("QUORATE_BIN", "OPENAI_API_KEY")}
    environment |= {"PATH": f"{tmp_path}:{os.environ['PATH']}", "TMPDIR": str(tmp_path)}
    files, output = set(EXAMPLE.iterdir()), ""
    with subprocess.Popen([EXAMPLE / "run.sh", "--keep"], env=environment, stdout=subprocess.PIPE, text=True) as story:
        try:
            while "echo Hello" not in output:
                output += (line := story.stdout.readline())
                assert line, output
            commands = output.partition("In another terminal:")[2]
            commands += 'curl -s -H "authorization: Bearer wrong" "$OPENAI_BASE_URL/models"; cat gateway.log'
            later = subprocess.check_output(["bash", "-ec", commands], text=True, timeout=START_PATIENCE)
        finally:
            story.terminate()
    assert story.returncode == 0
    assert re.findall(r"(llm/\w+) +\d{4}-\d\d +(\S+) +(\S+) +0 +(\S+)", output) == [
        ("llm/ada", "5.11898095", "0", "5.12"),
        ("llm/bob", "0.9001725", "0.9001725", "0.00"),
    ]
    assert "Console: http://127.0.0.1:" in output
    assert re.match(r"large \(\$9.70 left\).*\n.*unknown API key", later)
    assert not re.search("binds no call|share the scope|could not be compared", later)
    assert ([path.name for path in tmp_path.iterdir()], set(EXAMPLE.iterdir())) == (["quorate"], files)


def test_the_page_shows_the_configuration_of_the_example():
    assert block("model_list") == (EXAMPLE / "config.yaml").read_text()


@full
def test_the_commands_of_the_page_give_separate_users(user, tmp_path):
    shutil.copytree(EXAMPLE, tmp_path / "examples/llm-gateway")
    (tmp_path / "gateway.token").write_text(user.cluster.options["token"])
    script = block("users.txt") + block("litellm --config").replace("litellm --", "exec litellm --port 0 --")
    for old, new in ("https://api.openai.com", user.models.url), ("127.0.0.1:7101", user.cluster.urls[0]):
        assert old in script
        script = script.replace(old, new)
    environment = {"QUORATE_CA_CERT": user.cluster.options["ca"]}
    with run_proxy(["bash", "-ec", script], tmp_path, user.models.url, environment) as user.port:
        for name in ("ada", "bob"):
            caller = replace(user, name=name)
            caller.create()
            caller.markup()
            call = block("ada.key").replace(":4000", f":{user.port}").replace("ada.key", f"{name}.key")
            assert b"three" in subprocess.check_output(["bash", "-ec", call], cwd=tmp_path)
            assert caller.spent() and len(caller.charges()) == 1
        key = (tmp_path / "ada.key").read_text()
        assert "small" in user.request("GET", "/v1/models", authorization=f"Bearer {key}")
        user.request("POST", "/v1/messages", HELLO, authorization=f"Bearer {key}")
        with closing(HTTPConnection("127.0.0.1", user.port, timeout=PATIENCE)) as connection:
            connection.request("GET", "/get/config/callbacks", headers={"authorization": f"Bearer {key}"})
            # Without its database driver, an older LiteLLM fails while it reports the refusal.
            assert connection.getresponse().status in (401, 500)
        assert "Only proxy admin" in (tmp_path / "proxy.log").read_text()


@full
@pytest.mark.parametrize(
    ("setting", "warning"),
    [("user_header_mappings", "share the scope llm/default_user_id"), ("oauth2_config_mappings", "without a user_id")],
)
def test_a_front_end_names_its_users(user, tmp_path, setting, warning):
    key, log = f"sk-{os.urandom(24).hex()}", tmp_path / "proxy.log"
    environment, headers = user.cluster.environment | {"LITELLM_MASTER_KEY": key}, {"authorization": f"Bearer {key}"}
    with start_proxy(tmp_path, user.models.url, environment, block(setting)) as user.port:
        other = replace(user, name=f"{user.name}-other")
        other.create()
        for caller in (user, other):
            caller.request("POST", "/v1/chat/completions", HELLO, **headers, **{"x-user": caller.name})
            assert caller.spent() and len(caller.charges()) == 1
        assert warning not in log.read_text()
        user.request("POST", "/v1/chat/completions", HELLO, 403, **headers)
        assert warning in log.read_text()


@full
def test_the_story_fails_and_the_log_says_why_if_the_template_caps_the_wrong_label(tmp_path):
    for name in ("scripts", "clients", "proto", "Cargo.lock"):
        (tmp_path / name).symlink_to(ROOT / name)
    example = shutil.copytree(ROOT / "examples", tmp_path / "examples") / EXAMPLE.name
    (example / "plan.yaml").write_text((EXAMPLE / "plan.yaml").read_text().replace("model_group=", "model="))
    story = subprocess.run([example / "run.sh"], capture_output=True, text=True, timeout=START_PATIENCE, check=False)
    assert (story.returncode, "ada should have got: large small" in story.stderr) == (1, True)
    assert " ".join(block("binds no call").split()) in story.stderr
