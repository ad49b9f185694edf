"""Keeps unsettled charges and running jobs on disk, in one file each. Proxies of one cluster may share a directory."""

import asyncio
import json
import logging
import os
import tempfile
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any

logger = logging.getLogger("quorate.litellm")


class Spool:
    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._is_failing = False

    def check(self) -> None:
        self._directory.mkdir(0o700, parents=True, exist_ok=True)
        tempfile.TemporaryFile(dir=self._directory).close()

    def write(self, name: str, record: object) -> None:
        """Outlasts the process. After a failure, the record is still settled from memory."""
        try:
            self._directory.mkdir(0o700, parents=True, exist_ok=True)
            descriptor, path = tempfile.mkstemp(dir=self._directory)
            with open(descriptor, "wb") as file:
                file.write(json.dumps(record, default=str).encode())
            os.replace(path, self._directory / name)
            self._is_failing = False
        except OSError as error:
            if not self._is_failing:
                logger.error("a restart will lose unsettled charges; set QUORATE_LITELLM_SPOOL: %s", error)
            self._is_failing = True

    async def sync(self, name: str) -> None:
        """Makes a record outlast the machine. Most are removed too soon to be worth it."""
        with suppress(OSError):
            for path in (self._directory / name, self._directory):
                descriptor = os.open(path, os.O_RDONLY)
                try:
                    await asyncio.to_thread(os.fsync, descriptor)
                finally:
                    os.close(descriptor)

    def remove(self, name: str) -> None:
        with suppress(OSError):
            (self._directory / name).unlink()

    def replay(self, pattern: str, resume: Callable[[Any], object]) -> None:
        with suppress(OSError):
            for path in list(self._directory.glob(pattern)):
                try:
                    resume(json.loads(path.read_bytes()))
                except FileNotFoundError:
                    pass  # Another worker has settled it.
                except (OSError, ValueError, TypeError, LookupError, ArithmeticError) as error:
                    logger.error("%s is unreadable, and is not charged: %r", path, error)
