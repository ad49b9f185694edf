"""The callback's settings, which come from the proxy's environment."""

import hashlib
import re
import unicodedata
from collections.abc import Mapping
from functools import cache
from pathlib import Path
from typing import Any

from fastapi import HTTPException

from .. import AsyncClient
from ._spool import Spool, logger
from ._tokens import get

# LiteLLM takes these from the authenticated key. Callers choose `end_user_id` and `key_alias` themselves.
IDENTITIES = ("user_id", "user_email", "team_id", "team_alias", "org_id")
FIELD, LITERAL = re.compile(r"\{([^{}]*)}"), re.compile(r"'[^'/]+'")
LABELS = ("key", "customer", "session")
LABEL_BYTES = 255
# LiteLLM's `user_id` for the master key.
ADMIN_USER = "default_user_id"


@cache
def _warn_once(problem: str) -> None:
    logger.warning("%s: tell users apart with LiteLLM's virtual keys, custom_auth or user_header_mappings", problem)


def _number(environment: Mapping[str, str], name: str, default: int, least: int = 1) -> int:
    if not (text := environment.get(name)):
        return default
    if not text.isdecimal() or int(text) < least:
        raise ValueError(f"{name} is {text!r}: give a whole number, from {least}")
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


def _digest(text: str) -> str:
    return hashlib.sha256(text.encode(errors="replace")).hexdigest()[:16]


def label_value(text: str) -> str:
    return text if text.isprintable() and len(text.encode()) <= LABEL_BYTES else _digest(text)


def _spool(environment: Mapping[str, str]) -> Spool:
    if directory := environment.get("QUORATE_LITELLM_SPOOL"):
        spool = Spool(Path(directory))
        try:
            spool.check()
        except OSError as error:
            raise ValueError(f"QUORATE_LITELLM_SPOOL is {directory!r}: give a writable directory") from error
        return spool
    state = Path(environment.get("XDG_STATE_HOME") or Path(environment.get("HOME", "."), ".local/state"))
    # In another cluster, the same id names another hold.
    return Spool(state / "quorate/litellm" / _digest(environment["QUORATE_ENDPOINTS"]))


class Settings:
    def __init__(self, environment: Mapping[str, str]) -> None:
        self.client = _client(environment)
        self.ttl = _number(environment, "QUORATE_LITELLM_TTL_SECONDS", 60)
        self.wait = _number(environment, "QUORATE_LITELLM_WAIT_SECONDS", 600, least=0)
        self.output_tokens = _number(environment, "QUORATE_LITELLM_OUTPUT_TOKENS", 0)
        self.spool = _spool(environment)
        fallback = environment.get("QUORATE_LITELLM_FALLBACK") or "false"
        if fallback not in ("true", "false"):
            raise ValueError(f"QUORATE_LITELLM_FALLBACK is {fallback!r}: give true or false")
        self.fallback = fallback == "true"
        labels = environment.get("QUORATE_LITELLM_LABELS", "")
        self.label_names = labels.replace(",", " ").split()
        if not set(self.label_names) <= {*LABELS, "team"}:
            raise ValueError(f"QUORATE_LITELLM_LABELS is {labels!r}: it can list {', '.join(LABELS)}")
        self.unmetered = environment.get("QUORATE_LITELLM_UNMETERED", "").replace(",", " ").split()
        subtrees = environment.get("QUORATE_LITELLM_FAIL_OPEN", "")
        self._open_subtrees = tuple(f"{path.strip(' /')}/" for path in subtrees.split(",") if path.strip(" /"))
        self._scope = environment.get("QUORATE_LITELLM_SCOPE") or "llm/{user_id|team_id}"
        choices = [choice for field in FIELD.findall(self._scope) for choice in field.split("|")]
        is_unmatched = {"{", "}"} & set(FIELD.sub("", self._scope))
        if is_unmatched or not all(choice in IDENTITIES or LITERAL.fullmatch(choice) for choice in choices):
            advice = f"its fields can be {', '.join(IDENTITIES)}, with alternatives such as {{user_id|team_id|'other'}}"
            raise ValueError(f"QUORATE_LITELLM_SCOPE is {self._scope!r}: {advice}")
        if not choices:
            logger.warning("all callers share the scope %s: put {user_id} into QUORATE_LITELLM_SCOPE", self._scope)
        root = self._scope.split("/")[0]
        if "{" not in root and not all(subtree.startswith(f"{root}/") for subtree in self._open_subtrees):
            raise ValueError(f"QUORATE_LITELLM_FAIL_OPEN is {subtrees!r}: give scopes at or below {root}, with commas")

    def fails_open(self, scope: str) -> bool:
        return f"{scope}/".startswith(self._open_subtrees)

    def scope(self, key: object) -> str:
        """The scope that pays for the calls of an authenticated key."""

        def segment(field: re.Match[str]) -> str:
            choices = field[1].split("|")
            values = (getattr(key, it, None) if it in IDENTITIES else it.strip("'") for it in choices)
            name, wanted = next(filter(None, values), ""), " or ".join(choices)
            if not _is_segment(name):
                if not name:
                    _warn_once(f"callers without a {wanted} are refused, since their scope is {self._scope}")
                raise HTTPException(403, f"this key has no {wanted} that can name a quota scope")
            return name

        scope = FIELD.sub(segment, self._scope)
        if ADMIN_USER in scope.split("/"):
            _warn_once(f"all callers with the master key, or a key of LiteLLM's administrator, share the scope {scope}")
        return scope

    def labels(self, key: Any, body: dict[str, Any]) -> dict[str, str]:
        token = key.token or key.api_key or ""
        values = {
            # LiteLLM has hashed its own keys, but not every key of a custom authentication.
            "key": key.key_alias or (token[:16] if re.fullmatch("[0-9a-f]{64}|", token) else _digest(token)),
            "team": key.team_id,
            "customer": key.end_user_id,
            "session": body.get("litellm_session_id")
            or get(body, "litellm_metadata", "session_id")
            or get(body, "metadata", "session_id"),
        }
        return {name: label_value(str(values[name])) for name in (*self.label_names, "team") if values[name]}
