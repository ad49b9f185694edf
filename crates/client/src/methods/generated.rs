//! The methods that take a request as it is, generated from the protos by `proto/codegen/client.rs`.

use uuid::Uuid;

use super::call;
use super::command;
use super::command_or_question;
use crate::Client;
use crate::ClientError;
use crate::retry::Repeat;

quorate_proto::client_methods!();
