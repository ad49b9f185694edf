//! The commands of a batch file: JSON objects one after the other, a JSON array of them, or the same as YAML.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;

use prost::Message as _;
use prost_reflect::MessageDescriptor;
use quorate_base::text_file;
use quorate_client::v1;
use quorate_codec::fields::Writer;
use quorate_document::problem::Problem;
use quorate_document::tree::{Documents, Node};
use quorate_document::{limits, syntax};

use super::read::Encoder;
use crate::call::failure::Failure;
use crate::render::output::descriptor;

/// How many bytes one command may take on any server.
pub(crate) const COMMAND_BYTES: usize = 4 << 20;

/// Commands, and the line on which each begins.
#[derive(Debug, Default)]
pub(crate) struct Commands {
    pub(crate) commands: Vec<v1::BatchCommand>,
    pub(crate) numbers: Vec<u32>,
}

impl Commands {
    /// Reads all of them, so that none is sent if one is malformed.
    pub(crate) fn read(file: &Path) -> Result<Self, Failure> {
        // A file has an end and JSON has no aliases, so such a batch needs no limit.
        let is_json_file = file != Path::new("-")
            && file.is_file()
            && File::open(file)
                .is_ok_and(|file| opens_json(text_file::stream(file).bytes().map_while(Result::ok)));
        let text = super::text_of(file, if is_json_file { u64::MAX } else { limits::FILE_MIB })?;
        Self::parse(&text).map_err(|problem| Failure::Usage(format!("{}, {problem}", super::name_of(file))))
    }

    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let events = if opens_json(text.bytes()) { syntax::json(text) } else { syntax::any(text) };
        let mut documents = Documents::new(events, text.len());
        let message = descriptor::<v1::BatchCommand>().map_err(super::in_words)?;
        let mut commands = Self::default();
        commands.add_all(&mut documents, &message).map_err(super::in_words)?;
        if commands.commands.is_empty() {
            Err("line 1: there are no commands".to_owned())
        } else {
            Ok(commands)
        }
    }

    fn add_all(&mut self, documents: &mut Documents<'_>, message: &MessageDescriptor) -> Result<(), Problem> {
        while documents.next_document()?.is_some() {
            if let Some(single) = documents.each_item(|item| self.add(item, message))? {
                self.add(&single, message)?;
            }
        }
        Ok(())
    }

    fn add(&mut self, node: &Node, message: &MessageDescriptor) -> Result<(), Problem> {
        let line = quorate_document::problem::Position { column: 0, ..node.at };
        let mut bytes = Vec::new();
        Encoder::default().message(message, node, 0, &mut Writer(&mut bytes))?;
        let command =
            v1::BatchCommand::decode(bytes.as_slice()).map_err(|error| line.problem(error.to_string()))?;
        if command.command.is_none() {
            return Err(line.problem("there is no command in it"));
        }
        let bytes = command.encoded_len();
        if bytes > COMMAND_BYTES {
            return Err(line.problem(format!(
                "the command takes {bytes} bytes, and at most {COMMAND_BYTES} are possible"
            )));
        }
        self.commands.push(command);
        self.numbers.push(line.line);
        Ok(())
    }
}

fn opens_json(mut bytes: impl Iterator<Item = u8>) -> bool {
    matches!(bytes.find(|byte| !byte.is_ascii_whitespace()), Some(b'{' | b'['))
}
