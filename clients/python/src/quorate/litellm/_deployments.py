"""The deployments of LiteLLM's router, and the labels that their calls get."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from fnmatch import fnmatchcase
from typing import Any

from litellm.proxy import proxy_server

from ._call_types import DEFAULT_MODERATION
from ._model import model_label
from ._settings import label_value
from ._tokens import get


def _labels(entry: Mapping[str, Any]) -> tuple[str, str]:
    # LiteLLM generates the `model_name` of a team's own deployment.
    group = get(entry, "model_info", "team_public_model_name") or entry["model_name"]
    # A cap cannot name a value with a wildcard.
    return label_value(group.replace("*", "any")), model_label(entry["litellm_params"]["model"])


def deployments() -> list[tuple[str, str]]:
    """The `model_group` and `model` of each. The latter may have wildcards."""
    router = proxy_server.llm_router
    return [_labels(entry) for entry in router.model_list] if router else []


def deployment_id(call: Mapping[str, Any]) -> str | None:
    """The router's choice. A call that brings its own API key gets a new id, which the router does not list."""
    info = call.get("model_info") or {}
    return info.get("original_model_id") or info.get("id")


@contextmanager
def without_slot(deployment: str | None) -> Iterator[None]:
    """The router has counted the call against `max_parallel_requests`, where one user's waiters would shut all out."""
    cache = get(proxy_server.llm_router, "cache")
    slots = cache and cache.get_cache(f"{deployment}_max_parallel_requests_client", local_only=True)
    # Metering does not need the counter: without it, a waiter keeps its slot.
    if is_counted := hasattr(slots, "in_flight"):
        slots.in_flight -= 1
    try:
        yield
    finally:
        if is_counted:
            slots.in_flight += 1


def deployment_labels(deployment: str | None, model: str) -> dict[str, str]:
    """LiteLLM's own `model_group` would not do: it repeats the alias, id or provider's name that the caller gave."""
    router = proxy_server.llm_router
    entry = router and deployment and router.get_model_info(deployment)
    if router and not (entry and _labels(entry)[1] == model):
        # A wildcard must not lead around the caps on a group with the same model.
        entry = next((other for other in router.model_list if _labels(other)[1] == model), entry)
    if not entry:
        return {"model": model}
    added = get(entry, "model_info", "quorate_labels") or {}
    labels = {str(name): label_value(str(value)) for name, value in dict(added).items()}
    return labels | {"model": model, "model_group": _labels(entry)[0]}


def serves(model: str, by_wildcard: bool) -> bool:
    """Whether a call can get this value of the label `model`."""
    router = proxy_server.llm_router
    if not router or (by_wildcard and router.router_general_settings.pass_through_all_models):
        return True
    names = [entry["litellm_params"]["model"] for entry in router.model_list]
    names += [f"{tool['litellm_params']['search_provider']}/search" for tool in router.search_tools]
    return any(
        fnmatchcase(spelling, name.replace("[", "[[]")) and model_label(spelling) == model
        for name in (*names, DEFAULT_MODERATION)
        if by_wildcard or "*" not in name
        # The label may have lost the provider's prefix.
        for spelling in (model, f"{name.split('/')[0]}/{model}")
    )
