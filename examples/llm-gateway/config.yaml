model_list:
  - model_name: large
    litellm_params:
      model: openai/gpt-4o
      api_base: &provider os.environ/PROVIDER_URL # or https://api.openai.com/v1
      api_key: os.environ/OPENAI_API_KEY
  - model_name: small
    litellm_params:
      model: openai/gpt-4o-mini
      api_base: *provider
      api_key: os.environ/OPENAI_API_KEY
router_settings:
  fallbacks: [{large: [small]}]
litellm_settings:
  callbacks: [quorate.litellm.callback]
general_settings:
  custom_auth: custom_auth.authenticate
  # Without this, LiteLLM skips its own checks of routes and models for these users.
  custom_auth_run_common_checks: true
