"""The program keeps the subcommands, flags and routes of the release in tests/compat/baseline.

To replace the baseline, run this file against the new release's program with QUORATE_RECORD=1.
"""

import gzip
import json
import os
import re
from math import inf
from pathlib import Path

import pytest
from harness import PROGRAM, ROOT, call
from nodes import execute, start_nodes

pytestmark = pytest.mark.gate

# What neither the help nor the OpenAPI document shows. Add to these at each release.
HIDDEN = [
    "quota show",
    "rule put --pattern a",
    "place --at 1",
    "alert put --on utilisation",
    *(f"run --notice-signal SIG{name}" for name in ("HUP", "INT", "TERM", "USR1", "USR2", "URG")),
    "quota list --output JSON",
]
# The changelog has an upgrade step for each of these.
INTENDED = {
    "quorate cluster certificate --days: no longer defaults to 365",
    "quorate cluster new --days: no longer defaults to 365",
    "quorate kube --missing-requests: no longer defaults to warn",
    "quorate quota set --enforcement: no longer defaults to enforce",
    "quorate quota set --on-reduce: no longer defaults to freeze",
    "quorate quota set --tz: no longer defaults to UTC",
    "quorate refund --job: removed",
}
PAGES = {
    "/": "text/html",
    "/assets/app.css": "text/css",
    "/assets/app.js": "text/javascript",
    "/assets/icon.svg": "image/svg+xml",
    "/assets/licenses.txt": "text/plain",
    "/metrics": "text/plain",
    "/openapi.json": "application/json",
    "/standing": "text/html",
    "/swagger-ui": "text/html",
    "/swagger-ui/": "text/html",
    "/swagger-ui/swagger-ui.css": "text/css",
}

FLAG = re.compile(r" {2,6}(-\w(?:, --[\w-]+)?|--[\w-]+)(\S*(?: [<\[]\S+)*)(.*)")
POSITIONAL = re.compile(r"  ([<\[]\S+)(.*)")


@pytest.fixture(scope="module")
def origin(tmp_path_factory):
    with start_nodes(tmp_path_factory.mktemp("node")) as node:
        yield f"http://{node.http[1]}"


def assert_compatible(name, current, breaks):
    baseline = ROOT / "tests/compat/baseline" / name
    if os.environ.get("QUORATE_RECORD"):
        baseline.write_bytes(gzip.compress(json.dumps(current, indent=1).encode(), mtime=0))
    broken = breaks(json.loads(gzip.decompress(baseline.read_bytes())), current)
    if found := [it for it in broken if it not in INTENDED]:
        pytest.fail("\n".join(found), pytrace=False)


def help_of(*words, code=0):
    # Wide enough that no line wraps.
    page = execute([PROGRAM, *words, "-h"], {"COLUMNS": "10000"}, code=code).stdout
    return page.replace(f"Usage: {Path(PROGRAM).name}", "Usage: quorate")


def help_pages(*verb):
    page = help_of(*verb)
    yield " ".join(["quorate", *verb]), page
    listed = re.search(r"(?s)\nCommands:\n(.*?)\n\n" if verb else r"(?s)\nUsage:(.*)\nGlobal options:", page)
    for line in re.findall(r"(?m)^  ([a-z].*)", listed[1] if listed else ""):
        for name in [line.split()[0], *noted("alias(?:es)?", line)]:
            if name != "help":
                yield from help_pages(*verb, name)


def noted(label, text):
    return [item for note in re.findall(rf"\[{label}: ([^]]*)\]", text) for item in note.split(", ")]


def arguments(page):
    """Yields each spelling of a flag and each position, with the placeholder of its value and its description."""
    position = 0
    for line in re.sub(r"\n {8,}", "  ", page).splitlines():
        if match := FLAG.fullmatch(line):
            for name in match[1].split(", ") + noted("alias(?:es)?", match[3]):
                yield name, match[2], match[3]
        elif match := POSITIONAL.fullmatch(line):
            position += 1
            yield f"argument {position}", match[1], match[2]


def promises(name, placeholder, description):
    if name.startswith("-"):
        if "<" not in placeholder or placeholder.lstrip().startswith("["):
            yield "works without a value"
        if "<" in placeholder:
            yield "takes a value after ="
        yield "takes the next word" if placeholder.startswith(" ") else "leaves the next word"
    else:
        # Only the name reveals that two were swapped.
        yield f"is {placeholder.strip('<>[].')}"
    if placeholder.rstrip("]").endswith("..."):
        yield "takes several values"
    yield from (f"accepts {value}" for value in noted("possible values", description))
    yield from (f"reads {variable.rstrip('=')}" for variable in noted("env", description))
    # A default of several words is prose, which may be reworded.
    yield from (f"defaults to {value}" for value in re.findall(r"\[default: (\S+|[^]a-z]+)\]", description))
    if not noted("possible values", description) and placeholder:
        yield "accepts values outside a fixed list"


def requirements(page):
    """Each is a set of alternatives."""
    usage = re.search(r"Usage: (.*)", page)[1]
    words = re.sub(r"(--[\w-]+) <[^>]*>", r"\1", usage).split()
    return [{choice.strip("<>.") for choice in word.split("|")} for word in words if word[0] in "<-"]


def command_breaks(old, new):
    # Only the first page lists the global options.
    shared = [it for it in arguments(new["quorate"]) if it[0] not in ("--key", "-V", "--version")]
    for verb, page in old.items():
        if verb not in new:
            yield f"{verb}: removed"
            continue
        kept = {argument[0]: set(promises(*argument)) for argument in [*shared, *arguments(new[verb])]}
        for name, *rest in arguments(page):
            if name not in kept:
                yield f"{verb} {name}: removed"
            else:
                yield from (f"{verb} {name}: no longer {it}" for it in promises(name, *rest) if it not in kept[name])
        for choices in requirements(new[verb]):
            if not any(given <= choices for given in requirements(page)):
                yield f"{verb}: now requires {' or '.join(sorted(choices))}"


def resolve(document, item):
    if "$ref" not in item:
        return item
    _, _, section, name = item["$ref"].split("/")
    return document["components"][section][name]


def operations(document):
    """Each route as two schemas, of its request and of its responses."""

    def fields(parts):
        return {
            "properties": {name: part.get("schema", {}) for name, part in parts.items()},
            "required": [name for name, part in parts.items() if part.get("required")],
        }

    for path, methods in document["paths"].items():
        for method, operation in methods.items():
            request = {f"{item['in']} {item['name']}": item for item in operation["parameters"]}
            body = operation.get("requestBody", {})
            request |= {media: body | content for media, content in body.get("content", {}).items()}
            request["token"] = {"required": {} not in (operation.get("security", document["security"]) or [{}])}
            responses = {
                f"{status} {name}": part
                for status, response in operation["responses"].items()
                for section in ("content", "headers")
                for name, part in resolve(document, response).get(section, {}).items()
            }
            yield f"{method.upper()} {path}", {"request": fields(request), "response": fields(responses)}


def value_breaks(was, now, side):
    """Whatever the sender may write, the receiver must accept."""
    sent, accepted = (was, now) if side == "request" else (now, was)

    def types(schema):
        return set(schema["type"]) if isinstance(schema.get("type"), list) else {schema.get("type")}

    is_kept = {
        "type": types(sent) <= types(accepted),
        **{key: accepted.get(key) in (None, sent.get(key)) for key in ("format", "contentEncoding", "pattern")},
        **{key: accepted.get(key, -inf) <= sent.get(key, -inf) for key in ("minimum", "minLength", "minItems")},
        **{key: accepted.get(key, inf) >= sent.get(key, inf) for key in ("maximum", "maxLength", "maxItems")},
        # Enums may grow in responses too, as in protobuf.
        "enum": set(was["enum"]) <= set(now["enum"]) if "enum" in was and "enum" in now else "enum" not in accepted,
    }
    yield from (f"{key} is {now.get(key)}, was {was.get(key)}" for key, kept in is_kept.items() if not kept)
    for name in accepted.get("required", []):
        if name not in sent.get("required", []):
            yield f"{name} is now required" if side == "request" else f"{name} may now be absent"


def route_breaks(old, new):
    seen = set()

    def children(schema):
        nested = {f"({key})": schema[key] for key in ("items", "additionalProperties") if key in schema}
        return schema.get("properties", {}) | nested

    def compare(where, was, now, side):
        if "$ref" in was and "$ref" in now:
            if (pair := (was["$ref"], now["$ref"], side)) in seen:
                return
            seen.add(pair)
        was, now = resolve(old, was), resolve(new, now)
        yield from (f"{where}: {problem}" for problem in value_breaks(was, now, side))
        kept = children(now)
        for name, child in children(was).items():
            if name in kept:
                yield from compare(f"{where} > {name}", child, kept[name], side)
            else:
                yield f"{where} > {name}: removed"

    current = dict(operations(new))
    for route, sides in operations(old):
        if route not in current:
            yield f"{route}: removed"
            continue
        for side, schema in sides.items():
            yield from compare(f"{route} {side}", schema, current[route][side], side)


def test_verbs_and_flags_are_kept():
    assert_compatible("help.json.gz", dict(help_pages()), command_breaks)


@pytest.mark.parametrize("line", HIDDEN)
def test_hidden_spellings_are_kept(line):
    help_of(*line.split())


@pytest.mark.parametrize("line", ["quota wrong", "rule put --wrong a", "run --notice-signal wrong"])
def test_asking_for_help_does_not_mask_a_wrong_spelling(line):
    help_of(*line.split(), code=2)


def test_routes_are_kept(origin):
    assert_compatible("openapi.json.gz", call("GET", f"{origin}/openapi.json").json(), route_breaks)


@pytest.mark.parametrize(("path", "media_type"), PAGES.items())
def test_routes_outside_openapi_are_kept(origin, path, media_type):
    assert call("GET", origin + path).headers["Content-Type"].startswith(media_type)
