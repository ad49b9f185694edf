//! How messages lie in the bytes of a connection: as gRPC has it, each put there and taken out as a whole.
//!
//! The usual codec begins with 8 KiB for each message, which most do not need, and copies a large one each time that
//! it has outgrown them.

use std::marker::PhantomData;

use bytes::{Buf as _, BufMut as _, Bytes};
use prost::{DecodeError, Message};
use tonic::codec::{BufferSettings, DecodeBuf, EncodeBuf};
use tonic::{Status, codec};

/// Most messages of which there are many take less.
const USUAL_BYTES: usize = 512;

/// A stream sends what it has as soon as it is so much.
const TOGETHER_BYTES: usize = 32 << 10;

fn settings() -> BufferSettings {
    BufferSettings::new(USUAL_BYTES, TOGETHER_BYTES)
}

/// Sends `T`, receives `U`.
pub struct Codec<T, U>(PhantomData<(T, U)>);

impl<T, U> Default for Codec<T, U> {
    fn default() -> Self {
        Self(PhantomData)
    }
}

impl<T: Message + 'static, U: Message + Default + 'static> codec::Codec for Codec<T, U> {
    type Encode = T;
    type Decode = U;
    type Encoder = Encoder<T>;
    type Decoder = Decoder<U>;

    fn encoder(&mut self) -> Encoder<T> {
        Encoder(PhantomData)
    }

    fn decoder(&mut self) -> Decoder<U> {
        Decoder::default()
    }
}

/// Sends and receives the bytes of messages.
pub struct Undecoded;

impl codec::Codec for Undecoded {
    type Encode = Bytes;
    type Decode = Bytes;
    type Encoder = Self;
    type Decoder = Decoder<Bytes>;

    fn encoder(&mut self) -> Self {
        Self
    }

    fn decoder(&mut self) -> Decoder<Bytes> {
        Decoder(Ok)
    }
}

impl codec::Encoder for Undecoded {
    type Item = Bytes;
    type Error = Status;

    fn encode(&mut self, message: Bytes, to: &mut EncodeBuf<'_>) -> Result<(), Status> {
        to.put_slice(&message);
        Ok(())
    }

    fn buffer_settings(&self) -> BufferSettings {
        settings()
    }
}

/// What gRPC says of bytes that are no message.
pub fn unreadable(error: DecodeError) -> Status {
    Status::internal(error.to_string())
}

/// Takes a message out of the connection as a whole before it looks into it: there every byte is a call.
pub struct Decoder<U>(fn(Bytes) -> Result<U, DecodeError>);

impl<U: Message + Default> Default for Decoder<U> {
    fn default() -> Self {
        Self(U::decode)
    }
}

impl<U> codec::Decoder for Decoder<U> {
    type Item = U;
    type Error = Status;

    fn decode(&mut self, from: &mut DecodeBuf<'_>) -> Result<Option<U>, Status> {
        self.0(from.copy_to_bytes(from.remaining())).map(Some).map_err(unreadable)
    }

    fn buffer_settings(&self) -> BufferSettings {
        settings()
    }
}

/// Puts a message into the connection as a whole.
pub struct Encoder<T>(PhantomData<T>);

impl<T: Message> codec::Encoder for Encoder<T> {
    type Item = T;
    type Error = Status;

    fn encode(&mut self, message: T, to: &mut EncodeBuf<'_>) -> Result<(), Status> {
        to.put_slice(&message.encode_to_vec());
        Ok(())
    }

    fn buffer_settings(&self) -> BufferSettings {
        settings()
    }
}
