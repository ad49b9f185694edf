//! The methods that take a request as it is, generated from the protos by `proto/codegen/client.rs`.

use uuid::Uuid;

use super::call;
use super::command;
use super::command_or_question;
use crate::client::Client;
use crate::client::ClientError;
use crate::client::retry::Repeat;

include!(concat!(env!("OUT_DIR"), "/client_methods.rs"));
