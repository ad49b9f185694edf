"""Tells LiteLLM's users apart without a database. Each line of users.txt has the SHA-256 of a key, and its user."""

import hashlib
from pathlib import Path

from fastapi import HTTPException, Request
from litellm.proxy._types import UserAPIKeyAuth

LINES = Path(__file__).with_name("users.txt").read_text().splitlines()
USERS = dict(line.split() for line in LINES if line.strip())


async def authenticate(request: Request, api_key: str | None) -> UserAPIKeyAuth:
    user = api_key and USERS.get(hashlib.sha256(api_key.encode()).hexdigest())
    if not user:
        raise HTTPException(401, "unknown API key")
    # The callback charges the scope llm/{user_id}.
    return UserAPIKeyAuth(api_key=api_key, user_id=user, user_role="internal_user")
