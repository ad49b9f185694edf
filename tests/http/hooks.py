"""Hooks that test_openapi.py has schemathesis load.

Generated names never exist, and a request with many generated fields is nearly always malformed. So the first case of
each operation becomes a valid request. Of the other random cases, a third stay as they are, a third become a valid
request with up to two generated fields, and a third one with up to two extreme values.
"""

import collections
import itertools
import os
import random
import re
from urllib.parse import quote

import schemathesis
from furnishing import furnish, refusals, valid_request
from harness import call

URL = os.environ["QUORATE_URL"]
# Gets a line with the operation and the status of each answer.
ANSWERS = os.environ["QUORATE_ANSWERS"]

SETTINGS_URL = f"{URL}/api/v1/cluster/settings"
SETTINGS = call("GET", SETTINGS_URL).json()["settings"]

# Well-formed, which random text seldom is. By format or type.
EXTREMES = {
    "integer": [0, 1, 1_000, 2**32 - 1],
    "uint64": [0, 1, 2, 2**32, 2**53 + 1, 2**63 - 1, 2**63, 2**64 - 1],
    "date-time": ["1970-01-01T00:00:00Z", "1970-01-01T00:00:00.001Z", "2100-01-01T00:00:00Z", "9999-12-31T23:59:59Z"],
    "amount or duration": ["0", "1", "0.000000001", "9" * 19, "9" * 28, "1Ei", "unlimited", "inherit", "1ms", "99999d"],
    "boolean": [True],
}

chance = random.Random(os.environ["QUORATE_HTTP_SEED"])
roots = (f"acme-{number}" for number in itertools.count(1))
cases_of = collections.Counter()
# The tenant that no command has changed yet, and the valid requests for it by operation.
fresh = {}


def tenant():
    if not fresh:
        fresh["tenant"] = furnish(URL, next(roots))
    return fresh["tenant"]


def request_for(operation):
    name = operation["operationId"]
    if name not in fresh:
        fresh[name] = valid_request(URL, tenant(), operation)
    return fresh[name]


def fields_of(operation):
    """The schemas of the fields of the body, or else of the query."""
    if "requestBody" in operation:
        return operation["requestBody"]["content"]["application/json"]["schema"]["properties"]
    return {p["name"]: p["schema"] for p in operation["parameters"] if p["in"] == "query"}


def extremes(operation):
    """Pairs of a field and a value for it."""
    for name, schema in fields_of(operation).items():
        kind = schema.get("format", schema.get("type"))
        if isinstance(kind, list) or schema.get("examples") == ["500ms"]:
            kind = "amount or duration"
        yield from ((name, value) for value in EXTREMES.get(kind, []))


def make_valid(case, operation, fields, *, keep_path=False, keep_headers=False):
    """Replaces the case by a valid request, except for `fields`."""
    variables, valid = request_for(operation)
    if not keep_path:
        case.path_parameters = {p.name: quote(str(variables[p.name]), safe="") for p in case.operation.path_parameters}
    if not keep_headers:
        case.headers = {}
    if "requestBody" in operation:
        # `ttl` and `ttl_ms` are one field.
        valid = {name: value for name, value in valid.items() if f"{name}_ms" not in fields}
        case.body, case.media_type, case.query = valid | fields, "application/json", {}
    else:
        case.query = valid | fields


def feed_boundary(case, operation, generated):
    """A case of the coverage phase is about one value, which is kept."""
    about = case.meta.phase.data
    if about.parameter_location == "body":
        field = re.match(r"(?:/properties/|Object with valid ')(\w+)", about.location or about.description)
        if field and field[1] in generated:
            make_valid(case, operation, {field[1]: generated[field[1]]})
    elif about.parameter in generated:
        make_valid(case, operation, {about.parameter: generated[about.parameter]})
    elif about.parameter in ("If-Match", "Idempotency-Key"):
        make_valid(case, operation, {}, keep_headers=True)
    elif about.parameter_location == "path":
        make_valid(case, operation, {}, keep_path=True)


def feed_random(case, operation, generated):
    pairs = chance.choice([None, list(generated.items()), list(extremes(operation))])
    if pairs is not None:
        fields = dict(chance.sample(pairs, min(len(pairs), chance.randint(1, 2))))
        make_valid(case, operation, fields, keep_headers=chance.random() < 0.2)


@schemathesis.hook
def before_call(context, case, kwargs):
    operation = case.operation.definition.raw
    name = operation["operationId"]
    if name in ("AddNode", "MoveNode"):
        raise RuntimeError(f"{name} must be excluded: the node would connect to generated addresses")
    if case.method.lower() != case.operation.method.lower():
        return
    generated = case.body if "requestBody" in operation else case.query
    generated = generated if isinstance(generated, dict) else {}
    number = cases_of[name]
    cases_of[name] += 1
    if number == 0:
        make_valid(case, operation, {})
    elif number <= 3 and number <= len(refused := refusals(tenant(), name)):
        make_valid(case, operation, refused[number - 1])
    elif case.meta.phase.name == "coverage":
        feed_boundary(case, operation, generated)
    else:
        feed_random(case, operation, generated)


@schemathesis.hook
def after_call(context, case, response):
    name = case.operation.definition.raw["operationId"]
    with open(ANSWERS, "a") as answers:
        print(name, response.status_code, file=answers)
    if response.status_code < 300 and case.method.upper() != "GET":
        fresh.clear()
        # With a small key capacity, later commands would rightly get 503 KEY_TABLE_FULL.
        if name in ("UpdateClusterSettings", "Batch"):
            call("PATCH", SETTINGS_URL, {"settings": SETTINGS})
