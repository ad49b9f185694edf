"""Prints the gateway calls per second of 64 tasks on Redis. Usage: gateway_redis.py SOCKET USERS SECONDS

redis-benchmark cannot send two commands with one random key, and a client library would be slower than the server.
Tasks share two pipelined connections, so that the server works for one while this program serves the other.
"""

import socket
import sys
import time
from collections.abc import Iterator
from itertools import cycle
from random import getrandbits, randrange

CONNECTIONS, TASKS_EACH = 2, 32


def commands(users: int) -> Iterator[tuple[bytes, int]]:
    """One task's commands, each with its expected answer."""
    while True:
        key, user, model, prompt = getrandbits(128), 1 + randrange(users), randrange(20), 100 + randrange(3901)
        read, written, price = prompt - 50 + randrange(101), 1 + randrange(1000), 150 * (model + 1)
        hold = b"FCALL gateway_hold 0 %x %d model-%d %d 4096\r\n" % (key, user, model, prompt)
        yield hold, price * (prompt + 4 * 4096)
        yield b"FCALL gateway_commit 0 %x %d %d\r\n" % (key, read, written), price * (read + 4 * written)


def rounds(path: str, users: int) -> Iterator[int]:
    """Sends a command of each task, and yields the number of answers that it has just checked."""
    tasks, answered = [commands(users) for _ in range(TASKS_EACH)], 0
    with socket.socket(socket.AF_UNIX) as connection, connection.makefile("rb") as answers:
        connection.connect(path)
        while True:
            sent = [next(task) for task in tasks]
            connection.sendall(b"".join(command for command, _ in sent))
            yield answered
            for command, cost in sent:
                if (answer := answers.readline()) != b":%d\r\n" % cost:
                    sys.exit(f"{command!r} got {answer!r}, and costs {cost}")
            answered = len(sent)


def main(path: str, users: str, seconds: str) -> None:
    connections = cycle([rounds(path, int(users)) for _ in range(CONNECTIONS)])
    start, answered = time.monotonic(), 0
    while (elapsed := time.monotonic() - start) < float(seconds):
        answered += next(next(connections))
    print(round(answered / 2 / elapsed))


if __name__ == "__main__":
    main(*sys.argv[1:])
