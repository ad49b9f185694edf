"""Charges the calls of a LiteLLM proxy to Quorate: list `quorate.litellm.callback` in `litellm_settings.callbacks`."""

import os

from . import _internals

try:
    from ._callback import QuorateCallback
    from ._settings import Settings

    _internals.find(_internals.NEEDED)
except (ImportError, FileNotFoundError) as error:
    raise ImportError(f"no call can be metered: {error}; {_internals.versions()}") from error

callback = QuorateCallback(Settings(os.environ))

__all__ = ["callback"]
