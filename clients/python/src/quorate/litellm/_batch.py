"""The estimate and the use of a batch, from its files at the provider."""

import asyncio
import json
from collections.abc import Mapping
from typing import Any

from litellm.types.utils import Usage

from ._estimate import Estimate
from ._internals import BATCH
from ._meter import Use
from ._model import Model
from ._tokens import Tokens, get, reported

ENDPOINTS = {
    "chat/completions": "acompletion",
    "completions": "atext_completion",
    "responses": "aresponses",
    "embeddings": "aembedding",
}


async def estimate_batch(
    request: Mapping[str, Any], deployment: dict[str, Any], default_output: int
) -> tuple[Use, Use]:
    """Its worst case, and the input that it shows."""
    if not (call_type := ENDPOINTS.get(str(request.get("endpoint")).removeprefix("/v1").lstrip("/"))):
        raise ValueError(f"a batch can be metered only for {', '.join(ENDPOINTS)}")
    model, prices = Model(deployment), _prices(deployment)
    content = await BATCH.fetch_batch_managed_file_content(request["input_file_id"], model.provider, deployment)

    def priced(calls: list[Tokens]) -> Use:
        name, usages = model.base or model.name, (Usage(it.input_tokens, it.output_tokens) for it in calls)
        cost = sum(sum(BATCH.batch_cost_calculator(usage, name, model.provider, model_info=prices)) for usage in usages)
        return Use(Tokens(*map(sum, zip(*calls, strict=True))), model.known(cost), estimated=True)

    def add_up() -> tuple[Use, Use]:
        worst, shown = [], []
        for line in map(json.loads, BATCH.iter_batch_input_lines(content)):
            # LiteLLM has translated the file for the provider.
            body = get(line, "body") or get(line, "params") or get(line, "modelInput") or get(line, "request")
            if not isinstance(body, dict) or body.get("model") not in (None, model.name, deployment["model"]):
                raise ValueError(f"every line of this batch must be a request for the model {model.name}")
            estimate = Estimate(body, call_type, model, default_output)
            worst.append(estimate.ceiling())
            shown.append(Tokens(estimate.known))
        if not worst:
            raise ValueError("this batch is empty")
        return priced(worst), priced(shown)

    return await asyncio.to_thread(add_up)


async def batch_use(batch_id: str, deployment: dict[str, Any]) -> Use | None:
    """None while it runs."""
    model = Model(deployment)
    # Otherwise LiteLLM would download the output once more, for its own log.
    quiet = {"batch_ignore_default_logging": True}
    batch = await BATCH.aretrieve_batch(batch_id=batch_id, litellm_metadata=quiet, **deployment)
    if not BATCH.batch_cost_is_final(batch):
        return None
    result = await BATCH.handle_completed_batch(batch, model.provider, model.name, deployment, _prices(deployment))
    return Use(reported(result) or Tokens(), model.known(result.cost)) if result.successful_requests else Use()


def _prices(deployment: dict[str, Any]) -> object:
    return BATCH.deployment_pricing_model_info(deployment["model_info"]["id"], deployment["model"])
