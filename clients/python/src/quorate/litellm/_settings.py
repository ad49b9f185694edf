"""The callback's settings, which come from the proxy's environment."""

import string
import unicodedata
from collections.abc import Mapping

from fastapi import HTTPException

from .. import AsyncClient

# LiteLLM takes these from the authenticated key. Callers choose `end_user_id` and `key_alias` themselves.
IDENTITIES = ("user_id", "team_id", "org_id")


def _positive(environment: Mapping[str, str], name: str, default: int) -> int:
    text = environment.get(name) or str(default)
    if not text.isdecimal() or int(text) == 0:
        raise ValueError(f"{name} is {text!r}: give a whole number above 0")
    return int(text)


def _client(environment: Mapping[str, str]) -> AsyncClient:
    names = ("ENDPOINTS", "TOKEN", "TOKEN_FILE", "CA_CERT", "CLIENT_CERT", "CLIENT_KEY")
    endpoints, token, token_file, ca, certificate, key = (environment.get(f"QUORATE_{name}") or None for name in names)
    if not endpoints:
        raise ValueError("QUORATE_ENDPOINTS is not set: give the HOST:PORT of every node, with commas")
    if bool(certificate) != bool(key):
        raise ValueError("set both QUORATE_CLIENT_CERT and QUORATE_CLIENT_KEY, or neither")
    return AsyncClient(
        endpoints,
        token=token,
        token_file=None if token else token_file,
        ca=ca,
        client_certificate=(certificate, key) if certificate and key else None,
        actor="litellm",
    )


def _is_segment(name: str) -> bool:
    """The ledger would take any other name for another user's scope, or for one below it."""
    return name not in ("", ".", "..") and "/" not in name and name == unicodedata.normalize("NFC", name.strip())


class Settings:
    def __init__(self, environment: Mapping[str, str]) -> None:
        self.client = _client(environment)
        self.ttl = _positive(environment, "QUORATE_LITELLM_TTL_SECONDS", 600)
        self.output_tokens = _positive(environment, "QUORATE_LITELLM_OUTPUT_TOKENS", 4096)
        self.unmetered = environment.get("QUORATE_LITELLM_UNMETERED", "").replace(",", " ").split()
        self._scope = environment.get("QUORATE_LITELLM_SCOPE") or "llm/{user_id}"
        self._fields = [field for _, field, _, _ in string.Formatter().parse(self._scope) if field is not None]
        if not set(self._fields) <= set(IDENTITIES):
            raise ValueError(f"QUORATE_LITELLM_SCOPE is {self._scope!r}: its fields can be {', '.join(IDENTITIES)}")

    def scope(self, key: object) -> str:
        """The scope that pays for the calls of an authenticated key."""
        names = {field: getattr(key, field) or "" for field in self._fields}
        for field, name in names.items():
            if not _is_segment(name):
                raise HTTPException(403, f"this key has no {field} that can name a quota scope")
        return self._scope.format_map(names)
