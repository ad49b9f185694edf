"""The import of ResourceQuotas: quota scopes, and the notes on limits that are not counted."""

import json

from kube_setup import Object, manifest
from nodes import Nodes


def apply(node: Nodes, *specs: Object, code: int = 0) -> list[str]:
    """The notes and errors, without their places."""
    text = "\n---\n".join(json.dumps(manifest("ResourceQuota", spec, namespace="shop")) for spec in specs)
    result = node.run("apply", "-f", "-", "--under", "acme", stdin=f"---\n{text}", code=code)
    return [line.split(": ", 2)[2] for line in result.stderr.splitlines()]


def selecting(**expression: object) -> Object:
    return {
        "hard": {"cpu": "1500m"},
        "scopeSelector": {"matchExpressions": [{"scopeName": "PriorityClass"} | expression]},
    }


def test_limits_that_are_not_counted_are_named(node: Nodes) -> None:
    names = "count/pods secrets count/jobs.batch count/jobs count/nodes requests.gpu amd.com/gpu"
    assert apply(
        node,
        {"hard": dict.fromkeys(names.split(), 1)},
        {"hard": {"count/secrets": 1}, "scopes": ["BestEffort"]},
    ) == [
        (
            "nothing will count count/jobs, count/nodes, requests.gpu, count/secrets@BestEffort: "
            "no object has usage under such a name"
        ),
        'Kubernetes ignores amd.com/gpu without "requests.", but quorate kube enforces it',
        (
            "quorate kube counts secrets, count/jobs.batch only with --count jobs.batch,secrets "
            "(for the names see: kubectl api-resources)"
        ),
    ]


def test_a_limit_that_would_be_lost_is_refused(node: Nodes) -> None:
    node.run("apply", "-f", "-", stdin="resources: [{name: services, unit: object, kind: budget}]")
    for spec, problem in [
        ({"hard": {"pods": 1}, "scopes": ["Spot"]}, 'the quota scope "Spot" is unknown'),
        (selecting(operator="In", values=["a+b"]), 'no class can be named "a+b"'),
        (selecting(operator="In", values=["a" * 250]), "its quota scopes are too long"),
        ({"hard": {"services": 1}}, "in the ledger it is not a capacity"),
    ]:
        assert problem in apply(node, {"hard": {"cpu": 1}}, spec, code=2)[-1]
    node.run("scope", "get", "acme", code=1)


def test_a_bare_gpu_limit_does_not_displace_the_built_in_resource(node: Nodes) -> None:
    apply(node, {"hard": {"nvidia.com/gpu": 2}})
    assert [quota["resource"] for quota in node.json("quota", "list", "acme/shop")["quotas"]] == ["concurrent_gpus"]


def test_equal_selectors_limit_one_resource_and_malformed_ones_are_refused(node: Nodes) -> None:
    higher = selecting(operator="In", values=["a", "b"]) | {"hard": {"requests.cpu": 2}}
    assert apply(node, higher, selecting(operator="In", values=["b", "a", "b"])) == []
    [quota] = node.json("quota", "list", "acme/shop")["quotas"]
    assert (quota["resource"], quota["policy"]["limit"]["amount"]) == ("requests.cpu@PriorityClass/a+b", "1.5")
    for spec, problem in [
        (selecting(), "operator is missing"),
        (selecting(operator="in"), 'operator is "in"; write In, NotIn, Exists or DoesNotExist'),
        (selecting(operator="NotIn"), 'operator is "NotIn", which needs values'),
        (selecting(operator="Exists", values=["a"]), 'operator is "Exists", which takes no values'),
        (selecting(scopeName="BestEffort", operator="In"), 'operator is "In", but BestEffort takes only Exists'),
        (selecting(value="a"), "value is an unknown field; an expression has scopeName, operator, values"),
    ]:
        assert apply(node, spec, code=2) == [f"spec.scopeSelector.matchExpressions.{problem}"]
