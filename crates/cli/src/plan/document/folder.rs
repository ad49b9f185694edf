//! The files that `-f FOLDER` stands for.

use std::path::{Path, PathBuf};
use std::{fs, io};

use super::plan_files::note;
use super::{Failure, name_of, unreadable};

pub(super) const DOCUMENTS: [&str; 3] = ["yaml", "yml", "json"];
pub(super) const TABLES: [&str; 2] = ["csv", "tsv"];

#[derive(Clone, Copy)]
pub(super) struct Search<'a> {
    pub(super) extensions: &'a [&'a str],
    pub(super) is_recursive: bool,
    /// Whether the command removes what the files do not name, so that a skipped file would lose data.
    pub(super) must_be_complete: bool,
}

/// A file itself, or those of a folder that have one of the extensions, by name.
pub(super) fn files(path: &Path, search: Search<'_>) -> Result<Vec<PathBuf>, Failure> {
    let Search { extensions, is_recursive, must_be_complete } = search;
    if path == Path::new("-") || !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let (mut files, mut folders) = (Vec::new(), vec![path.to_owned()]);
    while let Some(folder) = folders.pop() {
        for (entry, name) in entries(&folder)? {
            let (stem, extension) = name.rsplit_once('.').unwrap_or_default();
            let skip = |why: &str| note(&format!("skipped {}: {why}", name_of(&entry)));
            match entry.is_dir() {
                true if is_recursive && !entry.is_symlink() => folders.push(entry),
                true if must_be_complete && has_files(&entry, extensions)? => {
                    return Err(Failure::Usage(format!(
                        "the files in {} would be skipped, so their contents would be treated as removed; include that \
                         folder (a plan takes -R), or move it elsewhere",
                        name_of(&entry)
                    )));
                }
                true if entry.is_symlink() => skip("it is a link to a folder"),
                true => skip("it is a subfolder"),
                false if stem == "kustomization" => {
                    skip("for its effect, import the output of kubectl kustomize");
                }
                false if extensions.contains(&extension) => files.push(entry),
                false => {}
            }
        }
    }
    if files.is_empty() {
        return Err(Failure::Usage(format!(
            "the folder {} has no file that ends in .{}",
            name_of(path),
            extensions.join(", .")
        )));
    }
    files.sort();
    Ok(files)
}

/// The entries of a folder with their names in lower case, without the hidden ones of editors, Git and ConfigMaps.
fn entries(folder: &Path) -> Result<Vec<(PathBuf, String)>, Failure> {
    let named = |entry: fs::DirEntry| (entry.path(), entry.file_name().to_string_lossy().to_lowercase());
    let all = fs::read_dir(folder)
        .and_then(|entries| entries.map(|entry| entry.map(named)).collect::<io::Result<Vec<_>>>());
    let mut all = all.map_err(|error| unreadable(folder, &error))?;
    all.retain(|(_, name)| !name.starts_with(['.', '~']));
    Ok(all)
}

/// Whether a file with one of the extensions is in a folder or its subfolders. It follows no links, which may loop.
fn has_files(folder: &Path, extensions: &[&str]) -> Result<bool, Failure> {
    for (entry, name) in entries(folder)? {
        let is_found = if entry.is_dir() {
            !entry.is_symlink() && has_files(&entry, extensions)?
        } else {
            name.rsplit_once('.').is_some_and(|(_, extension)| extensions.contains(&extension))
        };
        if is_found {
            return Ok(true);
        }
    }
    Ok(false)
}
