"""Gives generated requests something to work on: a tree of scopes, and a valid request of each operation for it."""

import json
from dataclasses import dataclass

from harness import call

LATER = "2100-01-01T00:00:00Z"


@dataclass
class Tenant:
    root: str
    hold_id: int
    schedule_id: int
    quota_id: str
    booking_id: int
    charge_id: int


def furnish(url, root):
    """What the examples of the document expect of `acme`, and what fills the optional parts of answers."""

    def quota(scope, resource, **policy):
        return {"set_quota": {"scope": scope, "resource": resource, "policy": policy}}

    def reserve(scope, resource, amount, **more):
        return {"reserve": {"lines": [{"scope": scope, "resource": resource, "amount": amount}]} | more}

    ml, web = f"{root}/ml", f"{root}/web"
    gpus = {"scope": root, "resource": "concurrent_gpus", "amount": "1"}
    commands = [
        {"create_scope": {"path": root, "kind": "organization", "labels": {"tier": "gold"}}},
        *({"create_scope": {"path": path, "kind": "team"}} for path in (ml, web, f"{root}/empty")),
        {"put_template": {"name": "small", "quotas": [{"resource": "vcpus", "policy": {"limit": "8"}}]}},
        quota(root, "memory_gb", limit="100", soft="10", grace="1h"),
        quota(root, "vcpus", limit="64", allow_transfer=True),
        quota(ml, "vcpus", limit="8", burst="48", max_burst="1h"),
        {"apply_template": {"scope": web, "template": "small"}},
        quota(web, "vcpus", limit="32"),
        quota(web, "memory_gb", limit="8"),
        {"lock_quota": {"scope": web, "resource": "memory_gb", "reason": "audit"}},
        {"transfer_quota": {"resource": "vcpus", "from": web, "to": ml, "amount": "2", "until": LATER}},
        quota(root, "api_calls", limit="1000", period="year", tz="Asia/Tokyo", rollover="10", rate="100/1s"),
        quota(root, "concurrent_gpus", limit="8"),
        quota(ml, "gpu_hours", limit="0", caps=["20/day"]),
        {"add_credit": {"scope": ml, "resource": "gpu_hours", "name": "payment-1042", "amount": "25", "until": LATER}},
        {"set_price": {"resource": "api_calls", "scope": root, "amount": "0.01"}},
        {"consume": {"lines": [{"scope": ml, "resource": "api_calls", "amount": "5"}], "consumer": "trainer"}},
        {"create_booking": {"lines": [gpus], "start": "2040-01-01T00:00:00Z", "end": "2040-01-02T00:00:00Z"}},
        quota(root, "storage_gb", limit="100", autoscale={"min": "100", "max": "200"}),
        quota(web, "storage_gb", limit="8", guarantee="1", lend="1", weight="2", notice="1m"),
        {"put_rule": {"rule": {"scope": root, "name": "trial", "selector": "tier=trial", "template": "free"}}},
        {"put_alert": {"alert": {"scope": root, "name": "full"}}},
        reserve(ml, "vcpus", "12", commit=True, consumer="trainer"),
        reserve(ml, "vcpus", "1000"),
        reserve(root, "memory_gb", "32", ttl="1h", job="train-1", labels={"tier": "gold"}, key=root, name=root),
        {
            "override_quota": {
                "scope": root,
                "resource": "memory_gb",
                "limit": "200",
                "start": "2099-01-01T00:00:00Z",
                "end": LATER,
            }
        },
    ]
    results = call("POST", f"{url}/api/v1/batch", {"commands": commands}).json()["results"]
    assert [result["reason"] for result in results if result["code"]] == ["DENIED"], results
    made = call("GET", f"{url}/api/v1/quotas", params={"scope": root, "resource": "memory_gb"}).json()["quotas"][0]
    booking_id = next(result["booking"]["booking_id"] for result in results if "booking" in result)
    charge_id = next(result["consume"]["charge_id"] for result in results if "consume" in result)
    hold_id = results[-2]["reserve"]["hold_id"]
    return Tenant(root, hold_id, made["schedule"][0]["schedule_id"], made["id"], booking_id, charge_id)


def valid_request(url, tenant, operation):
    """The path variables, and the body or else the query, with which an operation of the document succeeds."""
    root, name = tenant.root, operation["operationId"]
    variables = {
        "scope": root,
        "path": f"{root}/empty",
        "resource": "memory_gb",
        "id": tenant.hold_id if "Allocation" in name else tenant.quota_id,
        "hold_id": tenant.hold_id,
        "hold_key": root,
        "hold_scope": root,
        "hold_name": root,
        "schedule_id": tenant.schedule_id,
        "booking_id": tenant.booking_id,
        "charge_id": tenant.charge_id,
        "number": "1",
        "name": "small",
        "node_id": 1,
    } | {
        "ApplyTemplate": {"scope": f"{root}/empty"},
        "UnlockQuota": {"scope": f"{root}/web"},
        "RebuildProjection": {"name": "history"},
        "UpdateResource": {"resource": root},
        "DeleteResource": {"resource": root},
        "ResetQuota": {"resource": "api_calls"},
        "AddCredit": {"resource": "api_calls"},
        "VoidCredit": {"scope": f"{root}/ml", "resource": "gpu_hours"},
        "AmendCredit": {"scope": f"{root}/ml", "resource": "gpu_hours"},
        "ListCredits": {"scope": f"{root}/ml"},
        "RotateApiKey": {"name": f"{root}-rotated"},
        "RevokeApiKey": {"name": f"{root}-revoked"},
        "DeleteRole": {"name": root},
        # Its own, so that a price in every tree charges no other tenant.
        "SetPrice": {"resource": f"{root}-seats"},
    }.get(name, {})
    if variables["resource"].startswith(root):
        resource = {"name": variables["resource"], "unit": "seat", "kind": "capacity"}
        call("POST", f"{url}/api/v1/resources", {"resource": resource})
    if name.startswith("ExplainWaiter"):
        locked = {"scope": f"{root}/web", "resource": "memory_gb", "amount": "1"}
        request = {"lines": [locked], "wait": "1h", "key": f"{root}-waiter", "name": root}
        waiter = call("POST", f"{url}/api/v1/holds", request, status=202).json()
        variables |= {"hold_id": waiter["hold_id"], "hold_key": request["key"], "hold_scope": locked["scope"]}
    if name.startswith("ReportLease"):
        calls = {"scope": root, "resource": "api_calls", "amount": "90"}
        request = {"lines": [calls], "lease": True, "ttl": "1h", "key": f"{root}-lease", "name": "lease"}
        lease = call("POST", f"{url}/api/v1/holds", request).json()
        variables |= {"hold_id": lease["hold_id"], "hold_key": request["key"], "hold_name": "lease"}
    if name.endswith("Increase"):
        # Operations share a tenant, and a quota has one open request.
        asker = {"scope": f"{root}/{name}", "resource": "memory_gb"}
        call("POST", f"{url}/api/v1/quotas", asker | {"limit": "32"}, status=201)
        if name != "AskIncrease":
            request = asker | {"amount": "64", "reason": "launch"}
            variables["increase_id"] = call("POST", f"{url}/api/v1/increases", request).json()["increase_id"]
    grant = {"role": "viewer", "scope": f"{root}/ml"}
    if name in ("RotateApiKey", "RevokeApiKey"):
        call("POST", f"{url}/api/v1/auth/keys", grant | {"name": variables["name"]})
    elif name == "RevokeRole":
        call("POST", f"{url}/api/v1/auth/grants", grant | {"principal": f"group:{root}"})
    elif name == "DeleteRole":
        call("PUT", f"{url}/api/v1/auth/roles/{root}", {"permissions": ["view"]})
    elif name == "ExpireArchive":
        call("POST", f"{url}/api/v1/events/compact", {"through_revision": 3})

    example = operation.get("requestBody", {}).get("content", {}).get("application/json", {}).get("example", {})
    quota = {"scope": root, "resource": "memory_gb"}
    fields = json.loads(json.dumps(example).replace('"acme', f'"{root}')) | {
        "CreateScope": {"path": f"{root}/new"},
        "Batch": {"commands": [{"create_scope": {"path": f"{root}/new"}}]},
        "AskIncrease": {"scope": f"{root}/{name}"},
        "CreateQuota": {"scope": f"{root}/new"},
        "RegisterResource": {"resource": {"name": f"{root}-licenses", "unit": "seat", "kind": "capacity"}},
        "ClaimKey": {"key": f"{root}-import"},
        "CompactEvents": {"through_revision": 3},
        "ExpireArchive": {"through_revision": 3},
        "TransferLeadership": {"node_id": 1},
        "GetProof": {"revision": 1},
        "GetHistory": quota,
        "GetUsageSeries": quota | {"period": "minute"},
        "ListHolders": quota,
        "Reclaim": quota,
        "ListHolds": {"scope": root},
        "ListQueue": {"scope": root},
        "ExtendBooking": {"end": "2040-01-03T00:00:00Z"},
        "GetUsage": {"scope": root},
        "GetStanding": {"scope": root},
        "GetDenials": {"scope": root},
        "GetDrift": {"scope": root},
        "GetAssignment": {"scope": f"{root}/ml"},
        "ExportPlan": {"scope": root},
        "SetPrice": {"scope": root},
        "CreateApiKey": {"name": root},
        "GrantRole": {"principal": f"group:{root}"},
        "RevokeRole": {"principal": f"group:{root}"},
        "CheckPermission": {"permission": "reserve"},
    }.get(name, {})
    return variables, fields


def refusals(tenant, name):
    """Fields that have the valid request of an operation denied, locked out or queued. Chance seldom finds them."""
    too_much = {"scope": tenant.root, "resource": "memory_gb", "amount": "90"}
    locked = {"scope": f"{tenant.root}/web", "resource": "memory_gb", "amount": "1"}
    explained = {"largest_holders": 3}
    waiting = {"wait_ms": 3_600_000, "priority": -1}
    if name == "CreateAllocation":
        return [too_much | explained, locked, locked | waiting]
    if name == "CheckAllocation":
        return [too_much | explained, locked]
    if name in ("Reserve", "Check"):
        return [{"lines": [too_much]} | explained, {"lines": [locked]}, {"lines": [locked]} | waiting]
    too_many = {"scope": tenant.root, "resource": "concurrent_gpus", "amount": "8"}
    if name == "CreateReservation":
        return [too_many, locked]
    if name == "CreateBooking":
        return [{"lines": [too_many]}, {"lines": [locked]}]
    if name == "Consume":
        return [{"lines": [{"scope": tenant.root, "resource": "api_calls", "amount": n}]} for n in ("101", "1001")]
    if name == "Batch":
        commands = [{"reserve": {"lines": [line]}} for line in (too_much, locked)]
        return [{"commands": commands, "atomic": atomic} for atomic in (True, False)]
    return []
