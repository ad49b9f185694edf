//! The commands of a batch file: JSON objects one after the other, a JSON array of them, or the same as YAML.

use std::io::BufRead;
use std::path::Path;

use prost::Message as _;
use prost_reflect::MessageDescriptor;
use quorate_base::text_file;
use quorate_base::text_file::Decoder;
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
        let unreadable = |error| super::unreadable(file, &error);
        let mut source = super::open(file).and_then(Decoder::new).map_err(unreadable)?;
        // A file has an end, so its JSON is streamed and needs no limit.
        let is_streamed =
            file != Path::new("-") && file.is_file() && opens_json(source.fill_buf().map_err(unreadable)?);
        let commands = if is_streamed {
            Self::of(Documents::new(syntax::json(source), 0))
        } else {
            let bytes = text_file::read_bytes(source, limits::FILE_MIB);
            Self::parse(&bytes.and_then(text_file::utf8).map_err(unreadable)?)
        };
        commands.map_err(|problem| Failure::Usage(format!("{}, {problem}", super::name_of(file))))
    }

    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let events =
            if opens_json(text.as_bytes()) { syntax::json(text.as_bytes()) } else { syntax::any(text) };
        Self::of(Documents::new(events, text.len()))
    }

    fn of(mut documents: Documents<'_>) -> Result<Self, String> {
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

fn opens_json(start: &[u8]) -> bool {
    matches!(start.trim_ascii_start().first(), Some(b'{' | b'['))
}
