"""The installed package keeps what the manual of the baseline release shows of its API."""

from pathlib import Path
from zipfile import ZipFile

import griffe
import pytest

import quorate

BASELINE = Path(__file__).parents[3] / "tests/compat/baseline"
[WHEEL] = BASELINE.glob("*.whl")
DOCUMENTED = set((BASELINE / "python-names.txt").read_text().split())


def public(parent):
    for name, member in list(parent.all_members.items()):
        if member.is_public:
            yield name, member
            if member.is_module or member.is_class:
                yield from ((f"{name}.{below}", inner) for below, inner in public(member))


def expand_kwargs(function):
    """Griffe's own extension for `Unpack` misses inherited keys."""
    for kwargs in list(function.parameters):
        if str(kwargs.annotation).startswith("Unpack["):
            del function.parameters[kwargs.name]
            keys = function.modules_collection[kwargs.annotation.slice.canonical_path]
            for owner in (keys, *keys.mro()):
                is_total = owner.keywords.get("total") != "False"
                for key in owner.members.values():
                    hint = str(key.annotation)
                    is_required = hint.startswith("Required[") or (is_total and not hint.startswith("NotRequired["))
                    kind, default = griffe.ParameterKind.keyword_only, None if is_required else "..."
                    function.parameters.add(
                        griffe.Parameter(key.name, annotation=key.annotation, kind=kind, default=default)
                    )


def load(directory):
    package = griffe.load("quorate", search_paths=[directory], try_relative_path=False, allow_inspection=False)
    package["v1"].exports = list(package["v1"].members)
    # tests/compat/protos.rs checks the fields of messages.
    for member in package["v1"].members.values():
        if member.is_class:
            member.final_target.members.clear()
    for _, member in public(package):
        if member.is_function:
            expand_kwargs(member)
    return package


def drop_undocumented(package):
    """Every class stays, since a documented call returns it. The API reference shows all of `rpc` and `v1`."""
    # Only a client constructs these.
    for name in ("Hold", "Limiter", "Watch", "AsyncHold", "AsyncLimiter", "AsyncWatch"):
        del package[name].final_target.members["__init__"]
    for path, member in list(public(package)):
        if "." not in path or member.inherited or path.startswith(("rpc.", "v1.")):
            continue
        if member.name not in DOCUMENTED and not member.is_special:
            del member.parent.final_target.members[member.name]
        elif member.is_function:
            for parameter in list(member.parameters):
                is_option = parameter.kind == griffe.ParameterKind.keyword_only and not parameter.required
                if is_option and parameter.name not in DOCUMENTED:
                    del member.parameters[parameter.name]


def union(annotation):
    if isinstance(annotation, griffe.ExprBinOp):
        return union(annotation.left) | union(annotation.right)
    return {str(annotation)}


def type_changes(old, new):
    """What Griffe does not compare. Types compare as text; a parameter's union may grow, and a result's shrink."""
    if old.is_function:
        if changed := (old.labels ^ new.labels) & {"async", "classmethod", "staticmethod"}:
            yield f"gained or lost {', '.join(changed)}"
        if not union(new.returns) <= union(old.returns):
            yield f"returns {new.returns}, was {old.returns}"
        for was in old.parameters:
            if was.name in new.parameters:
                now = new.parameters[was.name]
                if not union(was.annotation) <= union(now.annotation):
                    yield f"{was.name} takes {now.annotation}, was {was.annotation}"
    elif old.is_class:
        ancestors = {str(base) for owner in (new, *new.mro()) for base in owner.bases}
        yield from (f"no longer extends {base}" for base in old.bases if str(base) not in ancestors)
    elif old.is_attribute:
        if old.annotation and not union(new.annotation) <= union(old.annotation):
            yield f"has type {new.annotation}, was {old.annotation}"
        # These calls determine the signature.
        for call, count in (("_blocking(", 1), ("_delegate(", 2), ("Method(", 3)):
            if str(old.value).startswith(call):
                start = call + ", ".join(map(str, old.value.arguments[:count]))
                if not str(new.value).startswith((f"{start},", f"{start})")):
                    yield f"is {new.value}, was {old.value}"


def test_the_documented_api_of_the_baseline_is_kept(tmp_path):
    with ZipFile(WHEEL) as archive:
        archive.extractall(tmp_path)
    old, new = load(tmp_path), load(Path(quorate.__file__).parents[1])
    drop_undocumented(old)
    breaks = [found.explain(griffe.ExplanationStyle.MARKDOWN) for found in griffe.find_breaking_changes(old, new)]
    current = dict(public(new))
    for name, member in public(old):
        if name not in current:
            breaks.append(f"- `quorate.{name}`: no longer exported")
        elif member.kind == current[name].kind:
            breaks += [f"- `quorate.{name}`: {change}" for change in type_changes(member, current[name])]
    if breaks:
        pytest.fail("\n".join([f"incompatible with {WHEEL.name}:", *breaks]), pytrace=False)
