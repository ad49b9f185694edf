//! The methods that take a request as it is, generated from the protos by `proto/build/codegen/client.rs`.

use uuid::Uuid;

use super::{call, command, command_or_question};
use crate::retry::Repeat;
use crate::{Client, ClientError};

quorate_proto::client_methods!();
