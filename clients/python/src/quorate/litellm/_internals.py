"""The parts of LiteLLM that the callback needs and does not import by name. A missing hook would make calls free."""

from importlib.metadata import version
from pkgutil import resolve_name

SUPPORTED = "1.108.22 to 1.114"
NEEDED = {
    "litellm.integrations.custom_logger:CustomLogger": (
        "async_pre_call_hook async_pre_call_deployment_hook async_post_call_success_deployment_hook "
        "async_post_call_streaming_deployment_hook async_post_call_failure_deployment_hook async_post_call_failure_hook"
    ),
    "litellm.litellm_core_utils.litellm_logging:Logging": (
        "response_cost_calculator _generate_content_result_as_model_response _handle_anthropic_messages_response_logging"
    ),
    "litellm:Router": "get_model_info get_credential_deployment get_deployment_credentials_with_provider",
    "litellm.router_utils:client_initalization_utils": "MaxParallelRequestsLimit",
    "litellm:AnthropicConfig": "map_reasoning_effort",
    "litellm.batches:batch_utils": (
        "fetch_batch_managed_file_content iter_batch_input_lines batch_cost_is_final handle_completed_batch"
    ),
    "litellm.proxy.proxy_server:app": "router.middleware_stack",
}


def check() -> None:
    for owner, names in NEEDED.items():
        for name in names.split():
            try:
                resolve_name(f"{owner}.{name}")
            except AttributeError:
                raise ImportError(f"{owner}.{name} is missing") from None


def unsupported(error: ImportError) -> ImportError:
    return ImportError(f"quorate.litellm supports LiteLLM {SUPPORTED}, and cannot use {version('litellm')}: {error}")
