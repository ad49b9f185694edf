import pytest
from scripted import BROKEN, failure

from quorate import Line, Rejected, v1


def events(*revisions):
    return v1.WatchResponse(revision=revisions[-1], epoch_id=9, events={"events": [{"revision": n} for n in revisions]})


def test_a_watch_resumes_after_its_last_message_until_it_is_refused(node):
    node.answers["Watch"] = [
        [events(1, 2), v1.WatchResponse(revision=5, epoch_id=9, bookmark={}), BROKEN],
        [events(2)],
        [events(6), failure("OUT_OF_RANGE", "EVENTS_COMPACTED")],
    ]
    with node.client.watch() as watch:
        assert [(next(watch).revision, watch.position) for _ in range(3)] == [(1, (2, 9)), (2, (3, 9)), (6, (7, 9))]
        with pytest.raises(Rejected):
            next(watch)
    assert [(sent.from_revision, sent.epoch_id) for sent in node.requests["Watch"]] == [(0, 0), (6, 9), (6, 9)]


def test_a_timeout_loses_no_event(cluster, client):
    scope = cluster.scope(vcpus=1)
    with client.watch(scope=scope) as watch:
        assert watch.next(0.01) is None
        granted = client.reserve(Line(scope, "vcpus", 1))
        assert watch.next(30).revision == granted.revision
    assert list(watch) == []
