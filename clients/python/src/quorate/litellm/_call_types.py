"""LiteLLM's call types, by how they are metered. A request of any other type is refused."""

INTERACTION = "acreate_interaction"
GOOGLE = {"agenerate_content", "agenerate_content_stream", INTERACTION}
# The calls that generate tokens, each with the path of its output limit.
GENERATIVE = {
    "acompletion": "max_tokens",
    "atext_completion": "max_tokens",
    "anthropic_messages": "max_tokens",
    "aresponses": "max_output_tokens",
    "agenerate_content": "config.maxOutputTokens",
    "agenerate_content_stream": "config.maxOutputTokens",
    INTERACTION: "generation_config.max_output_tokens",
    "acompact_responses": None,
}
# The ledger's own prices of tokens can bill these. The others need LiteLLM's cost.
BY_TOKEN = {*GENERATIVE, "aembedding"}
IMAGES = {"aimage_generation", "aimage_edit"}
VIDEOS = {"avideo_generation", "avideo_remix", "avideo_edit", "avideo_extension"}
METERED = BY_TOKEN | IMAGES | VIDEOS | {"aspeech", "atranscription", "arerank", "amoderation", "aocr", "asearch"}
METERED |= {"adecisions", "asystemone", "acreate_batch"}
# These upload a call's input, or fetch, cancel or delete its result.
FREE = {"aget_responses", "alist_input_items", "acancel_responses", "adelete_responses"}
FREE |= {"acreate_file", "afile_retrieve", "afile_content", "afile_delete"}
FREE |= {"aretrieve_batch", "alist_batches", "acancel_batch", "avideo_status", "avideo_content", "avideo_list"}
FREE |= {"aget_interaction", "adelete_interaction", "acancel_interaction"}
FREE |= {"alist_container_files", "aretrieve_container_file", "aretrieve_container_file_content"}
# Some routes announce the blocking name of their call.
ALLOWED = METERED | FREE | {"image_generation", "transcription", "rerank", "moderation"}
# OpenAI's model for a request that names none.
DEFAULT_MODERATION = "omni-moderation-latest"
