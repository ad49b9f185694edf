"""The version, the workflows and the scripts of a release. scripts/test-install.sh tests the packages."""

import hashlib
import os
import re
import tomllib
from pathlib import Path

import pytest
import test_deploy
import yaml
from harness import ROOT
from nodes import execute, isolated_env
from test_deploy import CHART, IMAGE, Release
from test_links import tracked

network, release = test_deploy.network, test_deploy.release

PACKAGE = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]
VERSION = PACKAGE["version"]


@pytest.mark.gate
@pytest.mark.parametrize(
    ("files", "before"),
    [
        ("clients/python/pyproject.toml", r'\nversion = "'),
        ("clients/typescript/package*.json", r'"@quorate/client",\s+"version": "'),
        ("deploy/helm/quorate/Chart.yaml", r"[vV]ersion: "),
        ("deploy", r"quorate:"),
        ("*.md", r"quorate[-_: ]|quorate-client-|REPOSITORY:|quorate, version: "),
    ],
)
def test_files_name_the_version_of_the_workspace(files: str, before: str) -> None:
    found = [
        (str(path.relative_to(ROOT)), version)
        for path in tracked(files)
        if path.name != "CHANGELOG.md" and not path.is_relative_to(ROOT / "tests/compat")
        for version in re.findall(rf"(?:{before})(\d+\.\d+\.\d+)", path.read_text())
    ]
    assert found
    assert [(name, version) for name, version in found if version != VERSION] == []


@pytest.mark.gate
def test_the_program_has_the_version_of_the_workspace(tmp_path: Path) -> None:
    assert execute(["quorate", "-V"], isolated_env(tmp_path)).stdout == f"quorate {VERSION}\n"


@pytest.mark.gate
def test_workflows_only_call_our_scripts_with_the_oldest_supported_rust() -> None:
    for path in tracked(".github/*.yml"):
        workflow = yaml.safe_load(path.read_text())
        for job in workflow["jobs"].values() if "jobs" in workflow else [workflow["runs"]]:
            if "container" in job:
                assert job["container"]["image"].startswith(f"rust:{PACKAGE['rust-version']}-"), path
            for command in (step["run"] for step in job.get("steps", []) if "run" in step):
                assert re.fullmatch(r'(scripts|\.ci)/[\w "$./-]+', command), path
                assert os.access(ROOT / command.split()[0], os.X_OK), path


@pytest.mark.parametrize(("soname", "rpath"), [("{}/libother.so", "/"), ("libother.so", "{}"), ("libother.so", "/")])
def test_a_program_with_a_foreign_library_is_not_packaged(tmp_path: Path, soname: str, rpath: str) -> None:
    env, program = isolated_env(tmp_path), tmp_path / "program"
    cc = ["cc", "-xc", "-", f"-L{tmp_path}", "-o"]
    shared = ["-shared", f"-Wl,-soname,{soname.format(tmp_path)}"]
    execute([*cc, tmp_path / "libother.so", *shared], env, stdin="void other(void) {}")
    source = "void other(void); int main(void) { other(); }"
    execute([*cc, program, "-lother", f"-Wl,-rpath,{rpath.format(tmp_path)}"], env, stdin=source)
    refusal = execute([ROOT / "scripts/package.sh", "--binary", program, "tar"], env, code=1).stderr
    assert re.search(r"outside the system: \S*libother\.so;", refusal)


@pytest.mark.gate
def test_a_release_is_drafted_only_with_the_right_tag_and_intact_packages(tmp_path: Path) -> None:
    env, script = isolated_env(tmp_path), ROOT / "scripts/release.sh"
    gh, package, sums = tmp_path / "bin/gh", tmp_path / "quorate.deb", tmp_path / "SHA256SUMS"
    gh.write_text('#!/bin/sh\nprintf "%s\\n" "$*"')
    gh.chmod(0o755)
    package.write_bytes(b"intact")
    sums.write_text(f"{hashlib.sha256(b'intact').hexdigest()}  {package.name}\n")
    drafted = execute([script, f"v{VERSION}", tmp_path], env).stdout
    notes = (ROOT / "CHANGELOG.md").read_text().split(f"\n## {VERSION}\n")[1].split("\n\n## ")[0]
    assert f"release create v{VERSION} --draft" in drafted
    assert drafted.endswith(f"--notes {notes} {sums} {package}\n")

    assert f"its tag is v{VERSION}" in execute([script, "v0.0.0", tmp_path], env, code=1).stderr
    package.write_bytes(b"damaged")
    assert execute([script, f"v{VERSION}", tmp_path], env, code=1).stdout == "quorate.deb: FAILED\n"


def test_the_packaged_chart_forms_a_cluster_that_grants_and_denies(release: Release, tmp_path: Path) -> None:
    """scripts/test-install.sh names its package in QUORATE_CHART."""
    if not (chart := os.getenv("QUORATE_CHART")):
        execute(["helm", "package", CHART, "--destination", tmp_path], release.env)
        chart = f"{tmp_path}/quorate-{VERSION}.tgz"
    release.helm("install", chart, IMAGE, "--create-namespace")
    assert release.statefulset()["spec"]["template"]["spec"]["containers"][0]["image"] == f"quorate:{VERSION}"
    release.start()
    release.guide("connect")
    release.env |= {"QUORATE_TOKEN": release.token("admin"), "QUORATE_CA_CERT": str(tmp_path / "ca.pem")}
    assert release.voters() == {1, 2, 3}
    release.quorate("reserve", "acme:vcpus=3")
    release.quorate("reserve", "acme:vcpus=3", code=3)
