import pytest
from scripted import BROKEN, GRANTED, failure

from quorate import Client, Line, Rejected, v1

EXPIRED = failure("UNAUTHENTICATED", "UNAUTHENTICATED")


@pytest.fixture
def path(tmp_path):
    path = tmp_path / "token"
    path.write_text("first\n")
    return path


def token_of(context):
    return dict(context.invocation_metadata())["authorization"].removeprefix("Bearer ")


def test_each_attempt_has_the_last_token_of_the_file(node, path):
    seen, changes = [], [lambda: path.write_text(""), path.unlink, lambda: path.write_text("second")]

    def answer(context):
        seen.append(token_of(context))
        if not changes:
            return GRANTED.SerializeToString()
        changes.pop(0)()
        return BROKEN(context)

    node.answers["Reserve"] = [answer]
    with Client(node.address, token_file=path) as client:
        client.reserve(Line("acme", "vcpus", 1))
    assert seen == ["first", "first", "first", "second"]


def test_a_watch_resumes_with_the_new_token_until_that_is_refused(node, path):
    seen = []

    def expire(context):
        seen.append(token_of(context))
        path.write_text("second")
        EXPIRED(context)

    one, two = (v1.WatchResponse(revision=n, events={"events": [{"revision": n}]}) for n in (1, 2))
    node.answers["Watch"] = [[one, expire], [two, expire], [expire]]
    with Client(node.address, token_file=path) as client, client.watch() as watch:
        assert [next(watch).revision, next(watch).revision] == [1, 2]
        with pytest.raises(Rejected):
            next(watch)
    assert seen == ["first", "second", "second"]


def test_an_unusable_token_file_is_refused_at_once(node, path):
    with pytest.raises(ValueError, match="not both"):
        Client(node.address, token="other", token_file=path)
    with pytest.raises(FileNotFoundError):
        Client(node.address, token_file=path.with_name("missing"))
    path.write_text("")
    with pytest.raises(ValueError, match="empty"):
        Client(node.address, token_file=path)
