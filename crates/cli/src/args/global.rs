//! The options of every client verb.

use std::time::Duration;

use clap::Args;
use uuid::Uuid;

use super::{times, values};
use crate::render::output::Format;

pub(crate) const DEFAULT_ENDPOINTS: &str = "127.0.0.1:7101,127.0.0.1:7102,127.0.0.1:7103";

/// The options that every client verb has.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = GLOBAL_OPTIONS)]
pub struct Global {
    /// Nodes to talk to; any of them will do
    #[arg(
        long,
        global = true,
        env = "QUORATE_ENDPOINTS",
        value_name = "HOST:PORT,…",
        value_delimiter = ',',
        default_value = DEFAULT_ENDPOINTS
    )]
    pub endpoints: Vec<String>,

    /// The output format
    #[arg(long, global = true, env = "QUORATE_OUTPUT", value_enum, default_value_t = Format::Table)]
    pub output: Format,

    /// The name of the caller; recorded in the event of every command [default: $USER]
    #[arg(long, global = true, env = "QUORATE_ACTOR", value_name = "NAME")]
    pub actor: Option<String>,

    /// The reason; recorded in the event of every command
    #[arg(long, global = true, env = "QUORATE_WHY", value_name = "TEXT")]
    pub why: Option<String>,

    /// Repeat an earlier command under its request id (a version 7 UUID): it takes effect once
    #[arg(long, global = true, value_name = "UUID", value_parser = values::request_id)]
    pub request_id: Option<Uuid>,

    /// The deadline, retries included, such as 10s or 500ms; at most 24h
    #[arg(
        long,
        global = true,
        value_name = "DURATION",
        value_parser = times::timeout,
        default_value = "10s"
    )]
    pub timeout: Duration,

    /// The words of the command line after the name of the program, to show how to repeat it.
    #[arg(skip)]
    pub invocation: Vec<String>,
}

pub(crate) const GLOBAL_OPTIONS: &str = "Global options";
