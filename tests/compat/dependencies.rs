//! A program that passes a dependency's types to Quorate may have pinned that dependency.

use semver::{Version, VersionReq};

#[test]
fn each_dependency_in_the_client_api_still_admits_its_released_version() {
    let manifest: toml::Table = include_str!("../../Cargo.toml").parse().expect("TOML");
    for line in include_str!("baseline/dependencies.txt").lines() {
        let (name, version) = line.split_once(' ').expect("a name and a version");
        let entry = &manifest["workspace"]["dependencies"][name];
        let required = entry.get("version").unwrap_or(entry).as_str().expect("a requirement");
        let admits = VersionReq::parse(required)
            .expect("a range")
            .matches(&Version::parse(version).expect("a version"));
        assert!(admits, "{name} {required} breaks programs that use {version} with our API");
    }
}
