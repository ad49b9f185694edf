//! The protobuf messages, their JSON form and, with the feature `grpc`, their gRPC stubs.
//!
//! It uses no other crate of the workspace. Nearly all of it is generated, so start with the `.proto` files in the
//! repository's `proto/`, and with `build/codegen` for the code that other crates take from here as macros.
//!
//! Programs use [`v1`]. The hidden items are public only for the other crates of the workspace.

#![forbid(unsafe_code)]
#![allow(clippy::all, clippy::pedantic)]

// Generated code names messages by the same path here as in other crates.
extern crate self as quorate_proto;

macro_rules! include_package {
    ($package:literal) => {
        include!(concat!(env!("OUT_DIR"), "/", $package, ".rs"));
    };
}

include!(concat!(env!("OUT_DIR"), "/macros.rs"));

#[cfg(feature = "grpc")]
mod codec;
#[doc(hidden)]
pub mod version;

/// Names and field numbers of commands and events: see `build/codegen`.
#[doc(hidden)]
pub mod tables {
    use super::v1;

    include!(concat!(env!("OUT_DIR"), "/tables.rs"));
}

#[cfg(feature = "grpc")]
#[doc(hidden)]
pub use self::codec::{Codec, Decoder, Undecoded, unreadable};

/// The most calls of one `MultiplexRequest`.
#[doc(hidden)]
pub const MAX_MULTIPLEXED_CALLS: usize = 256;

/// The public API and the event stream.
pub mod v1 {
    include_package!("quorate.v1");
    include!(concat!(env!("OUT_DIR"), "/quorate.v1.serde.rs"));

    /// The metadata key that names who asks.
    pub const ACTOR_KEY: &str = "quorate-actor";

    /// The metadata key that says why something is asked.
    pub const REASON_KEY: &str = "quorate-reason";

    /// [`ACTOR_KEY`] for any UTF-8; it takes precedence.
    pub const ACTOR_BIN_KEY: &str = "quorate-actor-bin";

    /// [`REASON_KEY`] for any UTF-8; it takes precedence.
    pub const REASON_BIN_KEY: &str = "quorate-reason-bin";

    /// The domain of the reasons in `google.rpc.ErrorInfo`.
    pub const ERROR_DOMAIN: &str = "quorate";

    /// Descriptors for server reflection.
    pub const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/public_descriptors.bin"));
}

/// Envoy's rate limit service.
#[doc(hidden)]
pub mod envoy {
    include_package!("envoy.service.ratelimit.v3");

    pub const PATH: &str = "/envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit";
}

/// The messages of the routes that only HTTP has.
#[doc(hidden)]
pub mod rest {
    pub mod v1 {
        include_package!("quorate.rest.v1");

        /// They depend on the public ones.
        pub const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/rest_descriptors.bin"));
    }
}

/// `google.protobuf.FieldMask`, with its JSON form: the paths joined by commas, in lowerCamelCase.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct FieldMask {
    /// Names of fields, as in the proto files.
    #[prost(string, repeated, tag = "1")]
    pub paths: Vec<String>,
}

impl serde::Serialize for FieldMask {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut text = String::new();
        for (position, path) in self.paths.iter().enumerate() {
            if position > 0 {
                text.push(',');
            }
            let mut after_underscore = false;
            for letter in path.chars() {
                match letter {
                    '_' => after_underscore = true,
                    letter if std::mem::take(&mut after_underscore) => text.push(letter.to_ascii_uppercase()),
                    letter => text.push(letter),
                }
            }
        }
        serializer.serialize_str(&text)
    }
}

impl<'de> serde::Deserialize<'de> for FieldMask {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = <std::borrow::Cow<'de, str>>::deserialize(deserializer)?;
        let path = |path: &str| {
            path.chars().fold(String::new(), |mut path, letter| {
                if letter.is_ascii_uppercase() {
                    path.push('_');
                }
                path.push(letter.to_ascii_lowercase());
                path
            })
        };
        let paths = text.split(',').filter(|path| !path.is_empty());
        Ok(Self { paths: paths.map(path).collect() })
    }
}

/// What a node keeps on disk.
#[doc(hidden)]
pub mod storage {
    pub mod v1 {
        include_package!("quorate.storage.v1");
    }
}

/// Between nodes.
#[doc(hidden)]
pub mod peer {
    pub mod v1 {
        include_package!("quorate.peer.v1");
    }
}

#[cfg(test)]
mod tests {
    use super::v1;

    #[test]
    fn numbers_are_read_as_they_are_and_as_text() {
        let read = |json: &str| serde_json::from_str::<v1::Part>(json).map_err(|error| error.to_string());
        let part = v1::Part { index: 7, of: 4_294_967_295 };
        assert_eq!(read(r#"{"index":7,"of":"4294967295"}"#), Ok(part));
        for bad in ["-1", "4294967296", "\"4294967296\"", "\"\"", "\"seven\"", "7.5", "true", "null", "[7]"] {
            assert!(read(&format!(r#"{{"index":{bad}}}"#)).is_err(), "{bad} was read");
        }
    }
}
