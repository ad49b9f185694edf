"""The real LiteLLM proxy on loopback, with the installed package as its callback."""

import json
import os
import re
import subprocess
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager
from pathlib import Path
from typing import TypeVar

import quorate

Result = TypeVar("Result")

# In seconds. The first start compiles LiteLLM's modules.
PATIENCE, START_PATIENCE = 60, 600
VENV = Path(os.environ["LITELLM_VENV"])
ROOT = Path(__file__).parents[3]
BUNDLED = ("MODEL_COST_MAP", "ANTHROPIC_BETA_HEADERS", "AUTOROUTER_PRESETS", "BLOG_POSTS", "POLICY_TEMPLATES")
# No telemetry, and no downloads.
ENVIRONMENT = {f"LITELLM_LOCAL_{name}": "True" for name in BUNDLED} | {
    "LITELLM_TELEMETRY_DISABLED": "true",
    "HF_HUB_OFFLINE": "1",
    "AWS_EC2_METADATA_DISABLED": "true",
    "PATH": f"{VENV / 'bin'}:{os.environ['PATH']}",
    # The proxy's own grpcio and protobuf come first.
    "PYTHONPATH": f"{next(VENV.glob('lib/*/site-packages'))}:{Path(quorate.__file__).parents[1]}",
}
# Virtual keys need a database. Here the key `sk-NAME` belongs to the user NAME, and `sk-NAME+TEAM` also to a team.
# `/costs/NAME` lists the costs that LiteLLM has logged for that user, or for the keys of that team without a user.
# `/requests` lists the method and the hold of each request to the ledger since it was last read.
# `/helpers` imports the helpers of every kind of call, and lists their names.
# The logger hangs for the users whose names begin with `hung`, and a guardrail blocks the words `forbidden` and `leak`.
AUTH = """
import asyncio

import litellm
from fastapi import HTTPException
from litellm.integrations.custom_guardrail import CustomGuardrail
from litellm.integrations.custom_logger import CustomLogger
from litellm.proxy._types import UserAPIKeyAuth
from litellm.proxy.proxy_server import app
from quorate._caller import Caller
from quorate._watch import AsyncWatch

costs, requests = {}, []
send, connect = Caller._send, AsyncWatch._connect

def counted_send(self, method, request, *arguments):
    requests.append((method.path.rpartition("/")[2], getattr(request, "hold_id", 0)))
    return send(self, method, request, *arguments)

def counted_connect(*arguments):
    requests.append(("Watch", 0))
    return connect(*arguments)

Caller._send, AsyncWatch._connect = counted_send, counted_connect

class Oracle(CustomLogger):
    async def async_log_success_event(self, kwargs, response_obj, start_time, end_time):
        record = kwargs["standard_logging_object"]
        user = record["metadata"]["user_api_key_user_id"] or record["metadata"]["user_api_key_team_id"]
        costs.setdefault(user, []).append(record["response_cost"])
        if user and user.startswith("hung"):
            await asyncio.Event().wait()

class Guard(CustomGuardrail):
    async def async_pre_call_hook(self, user_api_key_dict, cache, data, call_type):
        if "forbidden" in str(data.get("messages")):
            raise HTTPException(400, "blocked")

    async def async_post_call_success_hook(self, data, user_api_key_dict, response):
        if "leak" in str(data.get("messages")):
            raise HTTPException(400, "blocked")

    async def async_post_call_streaming_iterator_hook(self, user_api_key_dict, response, request_data):
        if "leak" in str(request_data.get("messages")):
            [chunk async for chunk in response]
            raise HTTPException(400, "blocked")
        async for chunk in response:
            yield chunk

litellm.logging_callback_manager.add_litellm_async_success_callback(Oracle())
app.get("/costs/{user}")(lambda user: costs.get(user, []))

@app.get("/requests")
async def take_requests():
    taken, requests[:] = requests[:], []
    return taken

@app.get("/helpers")
def helpers():
    from quorate.litellm import _internals
    return [name for it in vars(_internals).values() if isinstance(it, _internals.Helpers) for name in it.load()]

async def authenticate(request, api_key):
    name, team = (part or None for part in api_key.removeprefix("sk-").partition("+")[::2])
    identity = {"user_id": name, "user_email": name and f"{name}@example.com", "team_id": team}
    identity["team_alias"] = team and team.title()
    role = "proxy_admin" if name == "admin" else None
    logs = {"logging": [{"callback_name": "none", "callback_vars": {}}]} if request.url.path == "/key/health" else {}
    return UserAPIKeyAuth(api_key=api_key, key_alias=name, user_role=role, metadata=logs, **identity)
"""
# Runs the proxy as if its release lacked these parts.
WITHOUT = """
import pkgutil
from litellm.proxy import proxy_cli, proxy_server

for path in %r:
    owner, _, name = path.rpartition(".")
    delattr(pkgutil.resolve_name(owner), name)
proxy_cli.run_server()
"""
AUTH_SETTINGS = f"general_settings: {{custom_auth: keys.authenticate, master_key: sk-{os.urandom(24).hex()}}}"
MODELS = {
    "large": "openai/large",
    "small": "openai/small",
    "large-or-small": "openai/large",
    "small-or-large": "openai/small",
    "anthropic": "anthropic/large",
    "uncached": "openai/uncached",
    "unpriced": "openai/unpriced",
    "gpt-4o-or-mini": "openai/gpt-4o",
    "azure": "azure/production",
    "bedrock": "bedrock/us.anthropic.claude-sonnet-4-6",
    "fine-tune": "openai/ft:gpt-4o-mini-2024-07-18:acme::a1",
    "own-price": "openai/own-price",
    "free": "openai/free",
    "gpt-4o-or-free": "openai/gpt-4o",
    "one-slot": "openai/small",
    "bridged": "openai/responses/gpt-5-mini",
    "openai/*": "openai/*",
}
LISTED = {
    "openai": "gpt-4o gpt-4o-mini gpt-5 gpt-5.4 gpt-audio text-embedding-3-small gpt-image-1 tts-1 whisper-1 "
    "gpt-4o-transcribe sora-2 omni-moderation-latest",
    "anthropic": "claude-sonnet-4-5 claude-opus-4-7",
    "gemini": "gemini-2.5-pro",
    "cohere": "rerank-v3.5",
    "mistral": "mistral-ocr-latest mistral-large-latest",
}
MODELS |= {name: f"{provider}/{name}" for provider, names in LISTED.items() for name in names.split()}
PARAMETERS = {
    "azure": {"api_version": "2024-10-21"},
    "bedrock": {"aws_access_key_id": "fake", "aws_secret_access_key": "fake", "aws_region_name": "us-east-1"},
    "own-price": {"input_cost_per_token": 0.001, "output_cost_per_token": 0.002},
    "one-slot": {"max_parallel_requests": 1},
    "free": {"input_cost_per_token": 0, "output_cost_per_token": 0},
}
FRONTIER = ("gpt-5", "claude-opus-4-7")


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


def configuration(provider: str, more: Sequence[object]) -> str:
    """`small` has two deployments, since a single one is never cooled down."""
    deployments = []
    for number, (name, model) in enumerate([*MODELS.items(), ("small", MODELS["small"])]):
        base = f"{provider}/v1" if model.startswith(("openai", "mistral")) else provider
        parameters = {"model": model, "api_base": base, "api_key": f"key-{number}", **PARAMETERS.get(name, {})}
        info = {"base_model": "azure/gpt-4o-mini"} if name == "azure" else {}
        info["id"] = f"id-{name}" if number < len(MODELS) else "second"
        if name in FRONTIER:
            info["quorate_labels"] = {"family": "frontier"}
        deployments.append({"model_name": name, "litellm_params": parameters, "model_info": info})
    fallbacks = [{"large-or-small": ["small"]}, {"small-or-large": ["large"]}, {"gpt-4o-or-mini": ["gpt-4o-mini"]}]
    fallbacks.append({"gpt-4o-or-free": ["free"]})
    search = {"search_provider": "tavily", "api_base": provider, "api_key": "key"}
    cache = {"type": "local", "mode": "default_off"}
    sections = {
        "model_list": [*deployments, *more],
        "search_tools": [{"search_tool_name": "tavily", "litellm_params": search}],
        "router_settings": {"num_retries": 0, "fallbacks": fallbacks, "model_group_alias": {"alias": "anthropic"}},
        "litellm_settings": {"callbacks": ["quorate.litellm.callback"], "cache": True, "cache_params": cache},
    }
    return "".join(f"{name}: {json.dumps(section)}\n" for name, section in sections.items())


def start_proxy(
    directory: Path,
    provider: str,
    environment: Mapping[str, str],
    auth: str = AUTH_SETTINGS,
    more: Sequence[object] = (),
    without: Sequence[str] = (),
) -> AbstractContextManager[int]:
    (directory / "keys.py").write_text(AUTH)
    (directory / "config.yaml").write_text(configuration(provider, more) + auth)
    command = ["python", "-c", WITHOUT % list(without)] if without else ["litellm"]
    command += ["--config", str(directory / "config.yaml"), "--host", "127.0.0.1", "--port", "0"]
    return run_proxy(command, directory, provider, environment)


@contextmanager
def run_proxy(command: list[str], directory: Path, provider: str, environment: Mapping[str, str]) -> Iterator[int]:
    """Yields its port. Its output is in `directory`/proxy.log."""
    env, log = {**ENVIRONMENT, **environment, "HOME": str(directory)}, directory / "proxy.log"
    # For calls that name no deployment.
    env |= {f"{name}_API_BASE": f"{provider}/v1" for name in ("OPENAI", "GEMINI", "ANTHROPIC")}
    env |= {f"{name}_API_KEY": "fake" for name in ("OPENAI", "GEMINI", "ANTHROPIC")}
    env["OPENAI_BASE_URL"] = env["OPENAI_API_BASE"]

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
