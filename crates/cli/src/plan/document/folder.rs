//! The files that `-f FOLDER` stands for.

use std::path::{Path, PathBuf};
use std::{fs, io};

use super::plan_files::note;
use super::{Failure, name_of, unreadable};

pub(super) const DOCUMENTS: [&str; 3] = ["yaml", "yml", "json"];
pub(super) const TABLES: [&str; 2] = ["csv", "tsv"];

/// A file itself, or those of a folder that have one of the extensions, by name.
pub(super) fn files(path: &Path, extensions: &[&str], is_recursive: bool) -> Result<Vec<PathBuf>, Failure> {
    if path == Path::new("-") || !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let (mut files, mut folders) = (Vec::new(), vec![path.to_owned()]);
    while let Some(folder) = folders.pop() {
        let entries = fs::read_dir(&folder)
            .and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>());
        for entry in entries.map_err(|error| unreadable(&folder, &error))? {
            let name = entry.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
            let (stem, extension) = name.rsplit_once('.').unwrap_or_default();
            let skip = |why: &str| note(&format!("skipped {}: {why}", name_of(&entry)));
            match entry.is_dir() {
                // Of editors, Git and mounted ConfigMaps.
                _ if name.starts_with(['.', '~']) => {}
                true if entry.is_symlink() => skip("it is a link to a folder"),
                true if is_recursive => folders.push(entry),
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
