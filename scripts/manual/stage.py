"""Copies the manual into the folder that the argument names, as a project for Zensical.

Each linked file outside docs/, such as a proto, becomes a page too, so that the site stands alone.
"""

import json
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
MANUAL = ROOT / "docs"
LINKED_PATH = re.compile(r"(?<=\]\()[^):#\s]+(?=[)#])")
UNSEARCHED = "---\nsearch: {exclude: true}\n---\n"


def navigation() -> Iterator[str]:
    """Follows the contents page, so that there is only one list of pages."""
    yield '[[project.nav]]\nContents = "README.md"\n'
    for section in (MANUAL / "README.md").read_text().split("\n## ")[1:]:
        pages = dict.fromkeys(path for path in LINKED_PATH.findall(section) if not path.startswith(".."))
        yield f"[[project.nav]]\n{json.dumps(section.splitlines()[0])} = {json.dumps(list(pages))}\n"


def site_path(path: Path) -> Path:
    if path.is_relative_to(MANUAL):
        return path.relative_to(MANUAL)
    # Without dots, no folder is hidden and no README takes the place of an index.
    return Path("source", str(path.relative_to(ROOT)).replace(".", "_") + ".md")


def as_page(path: Path) -> tuple[str, list[Path]]:
    """The Markdown of a file or a folder, and the targets of its links."""
    title = f"# {path.relative_to(ROOT)}\n\n"
    if path.is_dir():
        # Only tracked files, so that no installed package or local secret is published.
        tracked = subprocess.check_output(["git", "ls-files"], cwd=path, text=True).splitlines()
        names = sorted({file.split("/")[0] for file in tracked})
        text = title + "".join(f"- [{name}]({path / name})\n" for name in names if name[0] not in "._")
    elif path.suffix == ".md":
        text = path.read_text()
    else:
        return f"{title}``````\n{path.read_text(errors='replace')}\n``````\n", []
    targets = {link: (path.parent / link).resolve() for link in LINKED_PATH.findall(text)}
    text = LINKED_PATH.sub(lambda link: os.path.relpath(site_path(targets[link[0]]), site_path(path).parent), text)
    return text, list(targets.values())


def main() -> None:
    stage = Path(sys.argv[1])
    shutil.copytree(MANUAL, stage / "docs")
    settings = Path(__file__).with_name("zensical.toml")
    (stage / settings.name).write_text(settings.read_text() + "".join(navigation()))
    pending = list(MANUAL.rglob("*.md"))
    while pending:
        source = pending.pop()
        text, targets = as_page(source)
        page = stage / "docs" / site_path(source)
        page.parent.mkdir(parents=True, exist_ok=True)
        page.write_text(text if source.is_relative_to(MANUAL) else UNSEARCHED + text)
        pending += [path for path in targets if path.exists() and not (stage / "docs" / site_path(path)).exists()]


if __name__ == "__main__":
    main()
