"""Links in Markdown files, and the pages of the manual that code, messages and alert rules name."""

import re
import subprocess
from collections import Counter
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from urllib.parse import unquote, urlsplit

import pytest
from harness import ROOT
from markdown_it import MarkdownIt
from markdown_it.token import Token

pytestmark = pytest.mark.gate

MANUAL = ROOT / "docs"


def tracked(*patterns: str) -> list[Path]:
    names = subprocess.check_output(["git", "ls-files", "-z", "-co", "--exclude-standard", *patterns], cwd=ROOT)
    return [path for name in names.decode().split("\0") if (path := ROOT / name).is_file()]


@cache
def tokens(page: Path) -> list[Token]:
    return MarkdownIt("commonmark").enable("table").parse(page.read_text())


def anchors(page: Path) -> Iterator[str]:
    """As GitHub makes them: a repeated heading gets a number."""
    seen: Counter[str] = Counter()
    for opening, inline in zip(tokens(page), tokens(page)[1:], strict=False):
        if opening.type == "heading_open":
            text = "".join(child.content for child in inline.children or [])
            slug = re.sub(r"[^\w\- ]", "", text.lower()).replace(" ", "-")
            yield f"{slug}-{seen[slug]}" if seen[slug] else slug
            seen[slug] += 1


def links(page: Path) -> Iterator[tuple[Path, str]]:
    """The file and the anchor of each link within the repository."""
    for token in tokens(page):
        for child in token.children or []:
            address = child.attrs.get("href", child.attrs.get("src"))
            if address is not None and not (url := urlsplit(str(address))).scheme:
                yield (page.parent / unquote(url.path)).resolve() if url.path else page, unquote(url.fragment)


def broken(source: Path, targets: Iterator[tuple[Path, str]]) -> list[str]:
    return [
        f"{source.relative_to(ROOT)}: {target.relative_to(ROOT)}#{anchor}"
        for target, anchor in targets
        if not target.exists() or (anchor and anchor not in anchors(target))
    ]


def test_every_link_has_its_file_and_heading():
    found = [link for page in tracked("*.md") for link in broken(page, links(page))]
    assert not found, "\n".join(found)


def test_every_page_that_code_names_exists():
    found = []
    for source in tracked(":!*.md", ":!tests/compat"):
        named = re.findall(r"\bdocs/([\w/-]+\.md)(?:#([\w-]+))?", source.read_text(errors="ignore"))
        found += broken(source, ((MANUAL / name, anchor) for name, anchor in named))
    assert not found, "\n".join(found)


def test_the_contents_list_every_page():
    contents = MANUAL / "README.md"
    assert set(MANUAL.rglob("*.md")) - {contents, *(target for target, _ in links(contents))} == set()
