//! Finds the records of a WAL or a manifest, and damages files. Shared with tests/cluster.

use std::fs;
use std::path::{Path, PathBuf};

/// Offsets within the header of a record.
pub const LENGTH: usize = 4;
pub const TYPE: usize = 6;
pub const HEADER: usize = 7;

/// Something that happens to one file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Harm {
    /// At an offset, these bits.
    Flip(usize, u8),
    Truncate(usize),
    /// Everything from an offset on.
    Zero(usize),
    Append(Vec<u8>),
    Remove,
}

impl Harm {
    pub fn inflict(&self, path: &Path) {
        let mut content = fs::read(path).expect("a file");
        match self {
            Self::Flip(at, bits) => content[*at] ^= bits,
            Self::Truncate(length) => content.truncate(*length),
            Self::Zero(from) => content[*from..].fill(0),
            Self::Append(bytes) => content.extend(bytes),
            Self::Remove => return fs::remove_file(path).expect("it is removed"),
        }
        fs::write(path, content).expect("it is written");
    }
}

/// Where the records of a file begin, which has to be within one block.
pub fn records(path: &Path) -> Vec<usize> {
    let content = fs::read(path).expect("a file");
    assert!(content.len() < 32 << 10, "{} has more than one block", path.display());
    let (mut offsets, mut at) = (Vec::new(), 0);
    while at < content.len() {
        offsets.push(at);
        at += HEADER + usize::from(u16::from_le_bytes([content[at + LENGTH], content[at + LENGTH + 1]]));
    }
    offsets
}

/// All files below a folder, sorted.
pub fn files(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).expect("a folder").map(|entry| entry.expect("an entry").path());
    let mut found: Vec<_> =
        entries.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect();
    found.sort();
    found
}

/// The last of them whose name has `part` in it.
pub fn newest(folder: &Path, part: &str) -> PathBuf {
    let has_part =
        |path: &PathBuf| path.file_name().is_some_and(|name| name.to_string_lossy().contains(part));
    files(folder).into_iter().rfind(has_part).unwrap_or_else(|| panic!("no {part} in {}", folder.display()))
}

/// The files of a folder at one moment.
#[derive(PartialEq, Eq)]
pub struct Image {
    folder: PathBuf,
    files: Vec<(PathBuf, Vec<u8>)>,
}

impl Image {
    pub fn of(folder: &Path) -> Self {
        let read = |path: PathBuf| (path.clone(), fs::read(path).expect("a file"));
        Self { folder: folder.to_owned(), files: files(folder).into_iter().map(read).collect() }
    }

    /// Makes the folder what it was, touching only what differs.
    pub fn restore(&self) {
        for path in files(&self.folder) {
            if self.files.iter().all(|(known, _)| *known != path) {
                fs::remove_file(path).expect("it is removed");
            }
        }
        for (path, content) in &self.files {
            if !fs::read(path).is_ok_and(|now| now == *content) {
                fs::create_dir_all(path.parent().expect("a folder")).expect("it is made");
                fs::write(path, content).expect("it is written");
            }
        }
    }
}
