//! The file of a backup: a line that names the format, then frames.
//!
//! A frame is its length (4 bytes, big-endian), a compressed `BackupFrame`, and a checksum: the SHA-256 of the
//! checksum before it, the length and the payload. So each checksum covers everything up to it, and nothing is decoded
//! before it is checked.

use std::io;
use std::io::Read;

use prost::Message as _;
use quorate_codec::packed;
use quorate_codec::proof::merkle::Hash;
use quorate_codec::sha256::sha256;
use quorate_proto::storage::v1::BackupFrame;
use quorate_proto::storage::v1::backup_frame::Frame;

use super::BackupError;

const MAGIC: &str = "quorate-backup-1\n";

/// Larger than any frame: a page of records, and the events of one log entry.
const LARGEST: usize = 1 << 30;

fn first_checksum() -> Hash {
    Hash(sha256(&[MAGIC.as_bytes()]))
}

/// The text that a node signs to vouch for all bytes up to a checksum. Its first line is no checkpoint's origin.
pub(super) fn seal(checksum: &Hash) -> String {
    format!("{MAGIC}{checksum}\n")
}

pub(super) struct FrameWriter {
    checksum: Hash,
}

impl FrameWriter {
    /// With the bytes that come before the first frame.
    pub(super) fn new() -> (Self, Vec<u8>) {
        (Self { checksum: first_checksum() }, MAGIC.into())
    }

    pub(super) fn checksum(&self) -> Hash {
        self.checksum
    }

    pub(super) fn write(&mut self, frame: Frame, into: &mut Vec<u8>) {
        let payload = packed::pack(&BackupFrame { frame: Some(frame) }.encode_to_vec());
        let length = u32::try_from(payload.len()).expect("no record has 4 GiB").to_be_bytes();
        self.checksum = Hash(sha256(&[&self.checksum.0, &length, &payload]));
        for part in [&length[..], &payload, &self.checksum.0] {
            into.extend_from_slice(part);
        }
    }
}

pub(super) struct FrameReader<R> {
    file: R,
    checksum: Hash,
    offset: u64,
}

impl<R: Read> FrameReader<R> {
    pub(super) fn new(file: R) -> Result<Self, BackupError> {
        let mut reader = Self { file, checksum: first_checksum(), offset: 0 };
        if reader.take_up_to(MAGIC.len())? != MAGIC.as_bytes() {
            return Err(BackupError::damaged("it does not begin like a backup that this release can read"));
        }
        Ok(reader)
    }

    /// Of the last frame that was read.
    pub(super) fn checksum(&self) -> Hash {
        self.checksum
    }

    pub(super) fn read(&mut self) -> Result<Frame, BackupError> {
        let at = self.offset;
        let altered = |problem: &dyn std::fmt::Display| {
            BackupError::Damaged(format!("the frame at byte {at} was altered: {problem}"))
        };
        let length = self.take(4)?;
        let size = u32::from_be_bytes(length[..].try_into().expect("four were taken")) as usize;
        if size > LARGEST {
            return Err(altered(&"no frame is so long"));
        }
        let payload = self.take(size)?;
        self.checksum = Hash(sha256(&[&self.checksum.0, &length, &payload]));
        if self.take(32)? != self.checksum.0 {
            return Err(altered(&"its checksum does not match"));
        }
        if packed::length(&payload) > LARGEST {
            return Err(altered(&"no frame is so long"));
        }
        let message = packed::unpack("a frame", &payload).map_err(|error| altered(&error))?;
        let message = BackupFrame::decode(&*message).map_err(|error| altered(&error))?;
        message.frame.ok_or_else(|| altered(&"it is of no known kind"))
    }

    /// Checks that nothing follows, and returns the size of the file.
    pub(super) fn finish(mut self) -> Result<u64, BackupError> {
        match self.take_up_to(1)?[..] {
            [] => Ok(self.offset),
            _ => Err(BackupError::Damaged(format!("something follows its end at byte {}", self.offset - 1))),
        }
    }

    fn take(&mut self, count: usize) -> Result<Vec<u8>, BackupError> {
        let bytes = self.take_up_to(count)?;
        if bytes.len() < count {
            let problem =
                format!("it ends at byte {} before its trailer: it was cut or altered", self.offset);
            return Err(BackupError::Damaged(problem));
        }
        Ok(bytes)
    }

    /// Takes memory as bytes come: a length may be damaged.
    fn take_up_to(&mut self, count: usize) -> Result<Vec<u8>, BackupError> {
        let mut bytes = Vec::new();
        let failed = |error: io::Error| BackupError::Failed(format!("read the backup: {error}"));
        self.offset += self.file.by_ref().take(count as u64).read_to_end(&mut bytes).map_err(failed)? as u64;
        Ok(bytes)
    }
}
