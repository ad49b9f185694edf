"""What LiteLLM knows of a deployment's model: its limits, and the cost of a response."""

import json
import math
import re
from collections.abc import Mapping
from contextlib import suppress
from decimal import Decimal
from importlib.resources import files
from operator import mul
from typing import Any

from litellm import completion_cost, get_llm_provider, get_model_info
from litellm.litellm_core_utils.litellm_logging import use_custom_pricing_for_model

from ._internals import OPENAI, VERTEX
from ._tokens import Tokens

# In the order of `Tokens`.
PRICES = ("input_cost_per_token", "output_cost_per_token", "cache_read_input_token_cost")


def _is_free(entry: Mapping[str, Any]) -> bool:
    rates = [rate for name, rate in entry.items() if "cost_per" in name and rate is not None]
    return bool(rates) and not any(rates)


# `litellm.model_cost` would not do: the router adds its deployments to it, and an unknown one costs 0 there.
LISTED_AS_FREE = {
    name: _is_free(entry)
    for name, entry in json.loads(
        (files("litellm") / "model_prices_and_context_window_backup.json").read_bytes()
    ).items()
}


def model_label(name: str) -> str:
    """The price file has `azure/gpt-4o`, but `gpt-4o` for `openai/gpt-4o`."""
    name = _without_api(name)
    return name if name in LISTED_AS_FREE else name.split("/", 1)[-1]


def _without_api(name: str) -> str:
    """`openai/responses/gpt-5` only chooses the API through which LiteLLM calls `openai/gpt-5`."""
    return re.sub(r"(?<![^/])(responses|chat_completions|o_series|gpt5_series)/", "", name)


class Model:
    def __init__(self, request: Mapping[str, Any]) -> None:
        """`request` has the parameters of the deployment too."""
        name = _without_api(request.get("model") or f"{request.get('search_provider')}/search")
        self.label = model_label(name)
        self.name, self.provider = name, request.get("custom_llm_provider") or request.get("search_provider")
        configured, listed = request.get("model_info") or {}, {}
        self.base = base = request.get("base_model") or configured.get("base_model")
        # LiteLLM raises a plain Exception for what it does not know.
        with suppress(Exception):
            self.name, self.provider, *_ = get_llm_provider(name, self.provider)
            listed = get_model_info(base) if base else get_model_info(self.name, self.provider)
        self.max_input: int | None = configured.get("max_input_tokens") or listed.get("max_input_tokens")
        self.max_output: int | None = configured.get("max_output_tokens") or listed.get("max_output_tokens")
        self._listed = listed
        is_custom = use_custom_pricing_for_model({**request, "metadata": {"model_info": configured}})
        self._is_free = _is_free({**configured, **request}) if is_custom else LISTED_AS_FREE.get(base or self.label)
        self._pricing = {
            "model": self.name,
            "custom_llm_provider": self.provider,
            "base_model": base,
            "custom_pricing": is_custom,
            "router_model_id": configured.get("id"),
        }
        # These providers charge more in some regions.
        if self.provider == "openai":
            self._pricing["data_residency"] = OPENAI.infer_openai_data_residency(self.provider, request.get("api_base"))
        elif str(self.provider).startswith("vertex_ai"):
            location = VERTEX.resolve_vertex_location_for_cost(self.provider, request, None, self.name)
            self._pricing["vertex_location"] = location

    def cost(self, response: object, **arguments: Any) -> Decimal | None:
        with suppress(Exception):
            return self.known(completion_cost(response, **self._pricing, **arguments))
        return self.known(0)

    def listed_cost(self, tokens: Tokens) -> Decimal | None:
        """At the plain prices of the price file, which know nothing of tiers, tools or a deployment's own prices."""
        prices = [self._listed.get(name) if count else 0 for name, count in zip(PRICES, tokens, strict=True)]
        return None if None in prices else self.known(sum(map(mul, prices, tokens)))

    def known(self, cost: float | None) -> Decimal | None:
        """LiteLLM also gives 0 for a cost that it does not know."""
        if cost == 0 and self._is_free:
            return Decimal(0)
        return exact(cost) if cost and 0 < cost < math.inf else None


def exact(cost: float) -> Decimal:
    """Drops the noise of a float, which the ledger would round up."""
    return Decimal(f"{Decimal(f'{cost:.12g}'):.18f}").normalize()
