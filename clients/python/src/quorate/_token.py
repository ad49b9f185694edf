"""The token of a call: a fixed one, that of a function, or the current one of a file."""

import re
from contextlib import suppress
from pathlib import Path


def checked(token: str) -> str:
    # gRPC's own complaint would quote the token.
    if not re.fullmatch(r"[!-~]+", token := token.strip()):
        raise ValueError("the token is empty, or has characters that no token has")
    return token


class TokenFile:
    """Keeps the last token while the file is missing or empty, as it is in the middle of a rewrite."""

    def __init__(self, path: str | Path) -> None:
        self._path = Path(path).absolute()
        self._last = self._read()

    def __call__(self) -> str:
        with suppress(OSError, ValueError):
            # A pipe can be read only once.
            if self._path.is_file():
                self._last = self._read()
        return self._last

    def _read(self) -> str:
        return checked(self._path.read_text("ascii", "replace"))
