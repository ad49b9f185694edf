"""Charges the calls of a LiteLLM proxy to Quorate: list `quorate.litellm.callback` in `litellm_settings.callbacks`."""

import os

from . import _internals

try:
    from ._callback import QuorateCallback
    from ._settings import Settings

    _internals.check()
except ImportError as error:
    raise _internals.unsupported(error) from error

callback = QuorateCallback(Settings(os.environ))

__all__ = ["callback"]
