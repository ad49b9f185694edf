"""The real LiteLLM proxy on loopback, with the installed package as its callback."""

import json
import os
import re
import subprocess
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import TypeVar

import quorate

Result = TypeVar("Result")

# In seconds. The first start compiles LiteLLM's modules.
PATIENCE, START_PATIENCE = 60, 600
VENV = Path(os.environ["LITELLM_VENV"])
GUIDE = Path(__file__).parents[3] / "docs/litellm.md"
BUNDLED = ("MODEL_COST_MAP", "ANTHROPIC_BETA_HEADERS", "AUTOROUTER_PRESETS", "BLOG_POSTS", "POLICY_TEMPLATES")
# No telemetry, and no downloads.
ENVIRONMENT = {f"LITELLM_LOCAL_{name}": "True" for name in BUNDLED} | {
    "LITELLM_TELEMETRY_DISABLED": "true",
    "HF_HUB_OFFLINE": "1",
    "AWS_EC2_METADATA_DISABLED": "true",
    "PYTHONPATH": str(Path(quorate.__file__).parents[1]),
}
# Virtual keys need a database. Here the key `sk-NAME` belongs to the user NAME.
AUTH = """
from litellm.proxy._types import UserAPIKeyAuth

async def authenticate(request, api_key):
    return UserAPIKeyAuth(api_key=api_key, user_id=api_key.removeprefix("sk-") or None)
"""
MODELS = {
    "large": "openai/large",
    "small": "openai/small",
    "large-or-small": "openai/large",
    "small-or-large": "openai/small",
    "anthropic": "anthropic/large",
    "uncached": "openai/uncached",
    "unpriced": "openai/unpriced",
}


def eventually(check: Callable[[], Result], seconds: float = PATIENCE) -> Result:
    """Calls `check` until its assertions hold."""
    deadline = time.monotonic() + seconds
    while True:
        try:
            return check()
        except AssertionError:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.1)


def configuration(provider: str) -> str:
    """The lines of the guide, and the models. `small` has two deployments, since a single one is never cooled down."""
    deployments = []
    for number, (name, model) in enumerate([*MODELS.items(), ("small", MODELS["small"])]):
        base = provider if name == "anthropic" else f"{provider}/v1"
        parameters = {"model": model, "api_base": base, "api_key": f"key-{number}"}
        deployments.append({"model_name": name, "litellm_params": parameters})
    fallbacks = [{"large-or-small": ["small"]}, {"small-or-large": ["large"]}]
    sections = {
        "model_list": deployments,
        "router_settings": {"num_retries": 0, "fallbacks": fallbacks},
        "general_settings": {"custom_auth": "keys.authenticate", "master_key": f"sk-{os.urandom(24).hex()}"},
    }
    guide = re.findall(r"(?s)```yaml\n(.*?)```", GUIDE.read_text())[0]
    cache = "  cache: true\n  cache_params: {type: local, mode: default_off}\n"
    return guide + cache + "".join(f"{name}: {json.dumps(section)}\n" for name, section in sections.items())


@contextmanager
def start_proxy(directory: Path, provider: str, environment: Mapping[str, str]) -> Iterator[int]:
    """Yields its port. Its output is in `directory`/proxy.log."""
    (directory / "keys.py").write_text(AUTH)
    (directory / "config.yaml").write_text(configuration(provider))
    command = [VENV / "bin/litellm", "--config", directory / "config.yaml", "--host", "127.0.0.1", "--port", "0"]
    env, log = {**ENVIRONMENT, **environment, "HOME": str(directory)}, directory / "proxy.log"

    def port() -> int:
        if process.poll() is not None:
            raise RuntimeError(log.read_text())
        found = re.search(r"running on http://127\.0\.0\.1:(\d+)", log.read_text())
        assert found, log.read_text()
        return int(found[1])

    with log.open("w") as out, subprocess.Popen(command, cwd=directory, env=env, stdout=out, stderr=out) as process:
        try:
            yield eventually(port, START_PATIENCE)
        finally:
            process.kill()
