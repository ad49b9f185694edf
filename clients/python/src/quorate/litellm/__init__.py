"""Charges the calls of a LiteLLM proxy to Quorate: list `quorate.litellm.callback` in `litellm_settings.callbacks`."""

import os

from ._callback import _PROXY_Quorate
from ._settings import Settings

callback = _PROXY_Quorate(Settings(os.environ))

__all__ = ["callback"]
