//! The payload of a log entry: requests with what the leader says about time.

use std::borrow::Cow;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;
use prost::encoding::{encode_varint, encoded_len_varint};
use quorate_ledger::apply::{RefusedClock, Stamp, TOGETHER};
use quorate_ledger::command::{Action, MAX_BATCH};
use quorate_ledger::{Command, Fingerprint, Name, Request, RequestId};
use quorate_proto::storage::v1 as storage;
use quorate_proto::v1;
use smallvec::SmallVec;

use super::command::Logged;
use super::fields::{Fields, Writer};
use super::sha256::sha256;
use super::{Corrupt, array, command, idempotency, packed, required};

const WHAT: &str = "a batch of the log";

/// The fields of a request with its command: one, or many.
const ONE: u32 = 16;
const BATCH: u32 = 17;

/// Tells repeats of a command from other commands: the start of the SHA-256 of its canonical
/// encoding. Who asks is no part of it.
pub fn fingerprint(command: &Command) -> Fingerprint {
    if command.named_charges().next().is_some() || may_need_acknowledgement(command) {
        return fingerprint_of(command::encode_logged(command));
    }
    let mut field = Vec::with_capacity(USUAL);
    write_command(&mut field, command);
    digest(&field)
}

#[inline]
fn may_need_acknowledgement(command: &Command) -> bool {
    matches!(&command.action, Action::Reserve(reserve) if reserve.wait_ms.is_some())
}

/// The fingerprint of a command in its canonical encoding. It leaves out attached receipts and the demand for an
/// acknowledgement, which a retry may lack.
pub(super) fn fingerprint_of(mut command: Logged) -> Fingerprint {
    let parts = match &mut command {
        Logged::One(one) => std::slice::from_mut(one),
        Logged::Batch(batch) => &mut batch.commands,
    };
    for part in parts {
        match &mut part.command {
            Some(command::Message::Refund(refund)) => refund.charge = None,
            Some(command::Message::Reserve(reserve)) => reserve.acknowledge_within_ms = None,
            _ => {}
        }
    }
    digest(&with_command(command).encode_to_vec())
}

/// The fingerprint of one command that is encoded already.
pub(super) fn fingerprint_of_encoded(command: &[u8]) -> Fingerprint {
    let mut request = Vec::with_capacity(8 + command.len());
    Writer(&mut request).encoded(ONE, command);
    digest(&request)
}

fn digest(request: &[u8]) -> Fingerprint {
    *sha256(&[request]).first_chunk().expect("a fingerprint is shorter")
}

/// The commands of requests as they stand in a log entry: see [`Decoded::commands`].
pub fn commands(requests: &[Request]) -> Vec<Vec<u8>> {
    let encode = |request: &Request| match command::encode_logged(&request.command) {
        Logged::One(command) => command.encode_to_vec(),
        Logged::Batch(_) => Vec::new(),
    };
    requests.iter().map(encode).collect()
}

/// The message of a request, which [`encoded`] writes without making one: for whoever compares.
pub fn encode_request(request: &Request) -> storage::Request {
    storage::Request {
        request_id: request.id.to_bytes().to_vec(),
        fingerprint: request.fingerprint.to_vec(),
        actor: request.actor.to_string(),
        reason: request.reason.to_string(),
        command: Some(command::encode_logged(&request.command)),
    }
}

/// A request with its bytes in a log entry, which are made once, however often it is tried.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Prepared {
    /// What is asked.
    pub request: Request,
    /// The same as it stands in a log entry.
    pub bytes: Vec<u8>,
}

impl Prepared {
    /// A command under an id. It is encoded once for its fingerprint and for the log, so receipts are attached later.
    pub fn new(id: RequestId, actor: Arc<str>, reason: Arc<str>, command: Command) -> Self {
        let mut request = Request { id, fingerprint: Fingerprint::default(), actor, reason, command };
        let (mut bytes, fingerprint) = begin(&request);
        let command = bytes.len();
        write_command(&mut bytes, &request.command);
        request.fingerprint = match may_need_acknowledgement(&request.command) {
            true => self::fingerprint(&request.command),
            false => digest(&bytes[command..]),
        };
        bytes[fingerprint].copy_from_slice(&request.fingerprint);
        Self { request, bytes }
    }

    /// Requests from their bytes, which were made by another node.
    pub fn decode_all(requests: Vec<Vec<u8>>) -> Result<Vec<Self>, Corrupt> {
        let mut names = Names::default();
        let decode = |bytes: Vec<u8>| {
            let request = Unread::new(&bytes)?.read(&mut names)?;
            Ok(Self { request, bytes })
        };
        requests.into_iter().map(decode).collect()
    }
}

impl From<Request> for Prepared {
    fn from(request: Request) -> Self {
        Self { bytes: encoded(&request), request }
    }
}

/// A request as it stands in a log entry.
pub fn encoded(request: &Request) -> Vec<u8> {
    let (mut bytes, _) = begin(request);
    write_command(&mut bytes, &request.command);
    bytes
}

/// A request up to its command, and where in it the fingerprint is.
fn begin(request: &Request) -> (Vec<u8>, Range<usize>) {
    let mut bytes = Vec::with_capacity(USUAL + request.actor.len() + request.reason.len());
    let mut fields = Writer(&mut bytes);
    fields.bytes(1, &request.id.to_bytes());
    fields.bytes(2, &request.fingerprint);
    let end = fields.0.len();
    fields.text(3, &request.actor);
    fields.text(4, &request.reason);
    (bytes, end - request.fingerprint.len()..end)
}

/// The field of a request with its command. Its digest is the fingerprint.
fn write_command(bytes: &mut Vec<u8>, command: &Command) {
    match command::plain_reserve(command) {
        Some(reserve) => {
            let key = idempotency::text_of(command);
            Writer(bytes).message(ONE, |bytes| command::write_plain_reserve(bytes, reserve, key));
        }
        None => Writer(bytes).fields(&with_command(command::encode_logged(command))),
    }
}

fn with_command(command: Logged) -> storage::Request {
    storage::Request { command: Some(command), ..Default::default() }
}

/// Field 2 of a `Batch` with a length: what stands before each request.
const REQUEST: u8 = 0x12;

/// Encoded requests as the payload of one log entry.
pub fn join<'a>(stamp: &Stamp, requests: impl Iterator<Item = &'a [u8]> + Clone) -> Vec<u8> {
    let head = storage::Batch {
        log_time_ms: stamp.time,
        requests: Vec::new(),
        epoch_clock_ms: None,
        refused_clock_ms: stamp.refused.map(|refused| refused.clock),
        refused_node: stamp.refused.map_or(0, |refused| refused.node),
    };
    let length = |request: &[u8]| 1 + encoded_len_varint(request.len() as u64) + request.len();
    let mut payload = Vec::with_capacity(head.encoded_len() + requests.clone().map(length).sum::<usize>());
    head.encode_raw(&mut payload);
    for request in requests {
        payload.push(REQUEST);
        encode_varint(request.len() as u64, &mut payload);
        payload.extend_from_slice(request);
    }
    payload
}

/// Adds the wall clock to a payload that may begin an epoch.
pub fn add_epoch_clock(payload: &mut Vec<u8>, clock_ms: u64) {
    storage::Batch { epoch_clock_ms: Some(clock_ms), ..Default::default() }.encode_raw(payload);
}

/// What [`add_epoch_clock`] has added.
pub fn epoch_clock(payload: &[u8]) -> Result<Option<u64>, Corrupt> {
    let batch = storage::Batch::decode(payload).map_err(|error| Corrupt::new("a log entry", error))?;
    Ok(batch.epoch_clock_ms)
}

/// Requests as the payload of one log entry.
pub fn encode(stamp: &Stamp, requests: &[Request]) -> Vec<u8> {
    let requests: Vec<_> = requests.iter().map(encoded).collect();
    join(stamp, requests.iter().map(Vec::as_slice))
}

/// No payload is larger. What a frame says beyond that is no reason to take the room.
pub const LARGEST: usize = 8 << 20;

/// Payloads of so many bytes are packed, those of some ninety reservations: that takes less time than to have all of it
/// synced.
const LARGE: usize = 8 << 10;

/// A payload as it is stored and sent: a large one is packed.
pub fn pack(payload: Vec<u8>) -> Bytes {
    if payload.len() < LARGE { payload.into() } else { packed::pack(&payload) }
}

/// A payload from how it is stored.
pub fn unpack(stored: &[u8]) -> Result<Cow<'_, [u8]>, Corrupt> {
    match packed::length(stored) {
        length if length > LARGEST => Err(Corrupt::new(WHAT, format!("it has {length} bytes"))),
        _ => packed::unpack(WHAT, stored),
    }
}

/// What a log entry says.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Decoded<'a> {
    /// What the leader says about time.
    pub stamp: Stamp,
    /// What is asked, in order.
    pub requests: Vec<Request>,
    /// The command of each as it stands there, a `BatchCommand`; nothing of an atomic batch, which has many.
    pub commands: Vec<&'a [u8]>,
}

/// What a log entry says.
pub fn decode(bytes: &[u8]) -> Result<Decoded<'_>, Corrupt> {
    let mut reader = Reader::open(bytes)?;
    let mut all = Decoded { stamp: reader.part.stamp, requests: Vec::new(), commands: Vec::new() };
    loop {
        all.requests.append(&mut reader.part.requests);
        all.commands.append(&mut reader.part.commands);
        if !reader.go_on()? {
            return Ok(all);
        }
    }
}

/// Reads a log entry in parts, each into the place of the one before: what is made of a few requests is still at hand
/// when they are decided, and its memory when the next are read.
pub struct Reader<'a> {
    part: Decoded<'a>,
    requests: Vec<&'a [u8]>,
    /// How many of them were read.
    read: usize,
    names: Names,
}

impl<'a> Reader<'a> {
    /// At the first part, which has no requests if the entry has none.
    pub fn open(bytes: &'a [u8]) -> Result<Self, Corrupt> {
        let mut stamp = Stamp::from(0);
        let (mut refused_clock, mut refused_node) = (None, 0);
        // Not too few, as most are: what is not used of it costs nothing. And not too many when few of them are large.
        let mut requests = Vec::with_capacity((bytes.len() / LEAST).min(MAX_BATCH));
        let mut fields = Fields::new(WHAT, bytes);
        while let Some(field) = fields.next()? {
            match field {
                1 => stamp.time = fields.number()?,
                2 => requests.push(fields.bytes()?),
                3 => refused_clock = Some(fields.number()?),
                4 => refused_node = fields.number()?,
                _ => {}
            }
        }
        stamp.refused = refused_clock.map(|clock| RefusedClock { clock, node: refused_node });
        let most = requests.len().min(TOGETHER);
        let part = Decoded { stamp, requests: Vec::with_capacity(most), commands: Vec::with_capacity(most) };
        let mut reader = Self { part, requests, read: 0, names: Names::default() };
        reader.go_on()?;
        Ok(reader)
    }

    /// How many requests the whole entry has.
    pub fn requests(&self) -> usize {
        self.requests.len()
    }

    /// The part that was read last.
    pub fn part(&self) -> &Decoded<'a> {
        &self.part
    }

    /// Reads the next part; false when there is none.
    pub fn go_on(&mut self) -> Result<bool, Corrupt> {
        let Self { part: Decoded { requests, commands, .. }, names, .. } = self;
        requests.clear();
        commands.clear();
        let Some(next) = self.requests[self.read..].chunks(TOGETHER).next() else { return Ok(false) };
        self.read += next.len();
        let mut unread = SmallVec::<_, TOGETHER>::new();
        for request in next {
            unread.push(Unread::new(request)?);
        }
        commands.extend(unread.iter().map(Unread::one));
        for request in &unread {
            requests.push(request.read(names)?);
        }
        Ok(true)
    }
}

/// About so many bytes a request has…
const USUAL: usize = 256;

/// … and most have at least so many.
const LEAST: usize = 64;

/// Names that the requests of an entry have in common, mostly: those of the one before.
#[derive(Default)]
struct Names {
    actor: Arc<str>,
    reason: Arc<str>,
    resource: Option<Name>,
}

/// A text that need not be looked at and made once more when it is the last one again.
fn again(last: &mut Arc<str>, text: &[u8]) -> Result<Arc<str>, Corrupt> {
    // Most reasons are empty, and some processors take long to compare nothing at an address that is none.
    if last.len() != text.len() || (!text.is_empty() && last.as_bytes() != text) {
        *last = Arc::from(std::str::from_utf8(text).map_err(|error| Corrupt::new(WHAT, error))?);
    }
    Ok(Arc::clone(last))
}

/// The fields of a request as they stand there.
#[derive(Default)]
struct Unread<'a> {
    id: &'a [u8],
    fingerprint: &'a [u8],
    actor: &'a [u8],
    reason: &'a [u8],
    /// With its field.
    command: Option<(u32, &'a [u8])>,
}

impl<'a> Unread<'a> {
    #[inline]
    fn new(bytes: &'a [u8]) -> Result<Self, Corrupt> {
        let (mut request, mut fields) = (Self::default(), Fields::new(WHAT, bytes));
        while let Some(field) = fields.next()? {
            match field {
                1 => request.id = fields.bytes()?,
                2 => request.fingerprint = fields.bytes()?,
                3 => request.actor = fields.bytes()?,
                4 => request.reason = fields.bytes()?,
                ONE | BATCH => request.command = Some((field, fields.bytes()?)),
                _ => {}
            }
        }
        Ok(request)
    }

    /// Its command; nothing when it has many.
    fn one(&self) -> &'a [u8] {
        if let Some((ONE, command)) = self.command { command } else { &[] }
    }

    #[inline]
    fn read(&self, names: &mut Names) -> Result<Request, Corrupt> {
        let corrupt = |error: prost::DecodeError| Corrupt::new(WHAT, error);
        Ok(Request {
            id: request_id(self.id)?,
            fingerprint: array(self.fingerprint, WHAT, "fingerprint")?,
            actor: again(&mut names.actor, self.actor)?,
            reason: again(&mut names.reason, self.reason)?,
            command: match required(self.command, WHAT, "the command")? {
                (ONE, one) => match command::read_plain_reserve(one, &mut names.resource) {
                    Some(reserve) => reserve,
                    None => logged(Logged::One(v1::BatchCommand::decode(one).map_err(corrupt)?))?,
                },
                (_, many) => logged(Logged::Batch(v1::BatchRequest::decode(many).map_err(corrupt)?))?,
            },
        })
    }
}

fn logged(message: Logged) -> Result<Command, Corrupt> {
    command::decode_logged(message).map_err(Corrupt::from_malformed(WHAT))
}

fn request_id(bytes: &[u8]) -> Result<RequestId, Corrupt> {
    RequestId::from_bytes(array(bytes, WHAT, "request_id")?).map_err(|problem| Corrupt::new(WHAT, problem))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_that_is_read_in_parts_has_all_its_requests() {
        let request = |number: u8| {
            let amount = (1 + number % 2).to_string();
            let line =
                v1::Line { scope: "acme".into(), resource: "gpu".into(), amount, ..Default::default() };
            let reserve = v1::ReserveRequest { lines: vec![line], ..Default::default() };
            let command = command::decode(command::Message::Reserve(reserve)).expect("a command");
            Prepared::new(RequestId::made_at(1, number.into()), number.to_string().into(), "".into(), command)
                .request
        };
        let requests: Vec<_> = (0..70).map(request).collect();
        let entry = encode(&1.into(), &requests);
        let mut reader = Reader::open(&entry).expect("an entry");
        let mut decoded = reader.part().requests.clone();
        while reader.go_on().expect("a part") {
            decoded.extend_from_slice(&reader.part().requests);
        }
        assert_eq!(decoded, requests);
    }

    #[test]
    fn a_payload_comes_back_as_it_was() {
        for length in [0, 1, LARGE - 1, LARGE, 20 * LARGE] {
            let payload: Vec<u8> =
                b"a request like the one before; ".iter().copied().cycle().take(length).collect();
            let stored = pack(payload.clone());
            assert_eq!(unpack(&stored).expect("what was packed"), payload);
            assert_eq!(packed::length(&stored), length);
            assert_eq!(stored.len() < length, length >= LARGE, "{} of {length} bytes", stored.len());
        }
    }

    #[test]
    fn a_payload_that_would_be_larger_than_any_is_corrupt() {
        let packed = |length| packed::pack(&vec![7; length]);
        assert_eq!(unpack(&packed(LARGEST)).expect("the largest").len(), LARGEST);
        assert!(unpack(&packed(LARGEST + 1)).is_err());
    }
}
