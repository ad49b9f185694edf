"""Named holds and replays on the real cluster."""

import pytest
from conftest import Cluster

from quorate import Client, Denied, HoldName, Line, Rejected


def test_a_name_is_free_again_where_a_key_is_replayed(cluster: Cluster, client: Client) -> None:
    scope = cluster.scope(vcpus=1)
    seat, ada = Line(scope, "vcpus", 1), HoldName(scope, "ada")
    first = client.reserve(seat, name="ada", key=f"{scope}/ada")
    with pytest.raises(Rejected, match="has the name"):
        client.reserve(seat, name="ada")
    for _ in range(2):
        with pytest.raises(Denied) as denial:
            client.reserve(seat, name="bob", key=f"{scope}/bob")
    assert not denial.value.replayed
    client.renew(ada, 600)
    client.commit(ada)
    client.release(ada)
    assert client.reserve(seat, name="ada", key=f"{scope}/ada").hold_ended
    with client.hold(seat, name="ada") as again:
        assert again.id != first.hold_id
