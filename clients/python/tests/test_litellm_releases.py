"""Which releases of LiteLLM are supported, and what happens on one that lacks a part."""

import re
import tomllib

import pytest
from litellm_proxy import ROOT, start_proxy
from litellm_user import full
from test_litellm_cost import PDF, start_batch

CLIENT = ROOT / "clients/python"
LOGGING = "litellm.litellm_core_utils.litellm_logging"
RELEASE = r"\b1\.\d{3}(?:\.\d+)?\b"
# By the kind of call. The last two are needed only after the provider has been called.
HELPERS = {
    "OCR calls": "litellm.llms.base_llm.ocr.transformation.OCRResponse",
    "transcriptions": "litellm.litellm_core_utils.audio_utils.utils.process_audio_file",
    "batches": "litellm.batches.batch_utils.handle_completed_batch",
    "Messages API calls": f"{LOGGING}.Logging._handle_anthropic_messages_response_logging",
}


def pin(requirements):
    return re.search(r"(?m)^litellm\[.*]==(.*)", (CLIENT / requirements).read_text())[1]


def test_the_extra_the_example_and_the_docs_name_the_tested_releases():
    [requirements] = re.findall(r"environment litellm (\S+)\)", (ROOT / "examples/llm-gateway/run.sh").read_text())
    oldest, newest = pin("requirements-litellm-oldest.txt"), pin(requirements)
    extras = tomllib.loads((CLIENT / "pyproject.toml").read_text())["project"]["optional-dependencies"]
    assert extras["litellm"] == [f"litellm[proxy]>={oldest},<={newest}"]
    for path, releases in {
        "clients/python/src/quorate/litellm/_internals.py": [oldest, newest],
        "docs/integrations/litellm.md": [oldest, newest],
        "examples/llm-gateway/README.md": [newest],
    }.items():
        assert re.findall(RELEASE, (ROOT / path).read_text()) == releases, path


@full
def test_a_missing_helper_refuses_only_its_kind_of_call(user, tmp_path):
    user.markup()
    with start_proxy(tmp_path, user.models.url, user.cluster.environment, without=HELPERS.values()) as user.port:
        answers = [
            user.request("POST", "/v1/ocr", {"model": "mistral-ocr-latest", "document": PDF}, 403),
            user.request("POST", "/v1/audio/transcriptions", {"model": "whisper-1", "file": b"sound"}, 403),
            start_batch(user, status=403),
            user.ask("plain", "messages", model="claude-sonnet-4-5", status=403),
        ]
        # Only the upload of the batch's file has reached the provider.
        assert (user.models.calls, user.spent()) == (1, 0)
        log = (tmp_path / "proxy.log").read_text()
        for (kind, path), answer in zip(HELPERS.items(), answers, strict=True):
            assert f"{kind} cannot be metered with this version of LiteLLM, and so are not allowed" in answer
            assert f"{kind} are refused, because {path} is missing; quorate.litellm supports LiteLLM 1." in log
        user.models.reset()
        for stream in (False, True):
            user.ask(stream=stream)
        user.assert_charged()


@full
def test_calls_are_metered_and_refused_without_the_helper_that_prevents_a_cooldown(user, tmp_path):
    path = "litellm.router_utils.cooldown_handlers.mark_advisor_orchestration_failure"
    user.markup()
    with start_proxy(tmp_path, user.models.url, user.cluster.environment, without=[path]) as user.port:
        user.ask()
        user.assert_charged()
        user.limit("cost_usd", "0")
        user.ask(status=429)
        assert f"a refusal may start a cooldown, because {path} is missing" in (tmp_path / "proxy.log").read_text()


@full
@pytest.mark.parametrize(
    "path",
    [
        "litellm.integrations.custom_logger.CustomLogger.async_pre_call_deployment_hook",
        "litellm.cost_calculator.get_usage_object",
    ],
)
def test_a_missing_part_that_all_calls_need_stops_the_proxy(cluster, models, tmp_path, path):
    message = f"no call can be metered: .*{path.rpartition('.')[2]}.*; quorate.litellm supports LiteLLM 1.* this is 1."
    proxy = start_proxy(tmp_path, models.url, cluster.environment, without=[path])
    with pytest.raises(RuntimeError, match=message), proxy:
        pass
