//! Every public path of the release still resolves: an item that moves leaves a hidden re-export behind.

#![allow(unused_imports)]

use quorate::api::Services as _;
use quorate::audit::AuditError as _;
use quorate::audit::export::{
    Exported as _, Form as _, Parsed as _, beginning as _, read as _, write as _, write_event as _,
};
use quorate::audit::replay::{Decided as _, Replay as _, beside as _};
use quorate::audit::verify::{FORMAT as _, Report as _, verify as _};
use quorate::bench::{
    BenchError as _, Figure as _, Interval as _, NodeUse as _, Observer as _, Outcomes as _, Place as _,
    Plan as _, Report as _, Shape as _, Skew as _, Target as _, Usage as _, Work as _, measure as _,
};
use quorate::cli::{
    Command as _, CompletionsArgs as _, Format as _, Global as _, command_from_json as _, parse as _,
    plan_from_document as _, plan_to_document as _, run as _,
};
use quorate::client::{
    ACTOR_KEY as _, Client as _, ClientError as _, ClientOptions as _, DECODE_LIMIT_BYTES as _,
    REASON_KEY as _, Read as _, Submission as _, Watcher as _, channel_settings as _, code_name as _,
    new_request_id as _, number_commands as _, numbered_request_id as _, rejection_of as _,
    request_id_of as _, request_time_ms as _, tell as _, v1 as _,
};
use quorate::clock::{Clock as _, SystemClock as _};
use quorate::codec::Corrupt as _;
use quorate::codec::batch::{
    Canonical as _, Decoded as _, LARGEST as _, Prepared as _, Reader as _, commands as _, decode as _,
    encode as _, encode_request as _, encoded as _, fingerprint as _, join as _, pack as _, unpack as _,
};
use quorate::codec::block::{decode as _, event as _, events as _, in_full as _, push as _, sent as _};
use quorate::codec::command::sent::{Reader as _, Sent as _, SentBefore as _, independent_commands as _};
use quorate::codec::command::{
    Labelled as _, Message as _, check_batch as _, decode as _, decode_batch as _, encode as _,
    encode_resource as _, field as _, labels as _, name as _, path as _, request_id as _,
    take_request_id as _, take_validate_only as _, within as _,
};
use quorate::codec::counted::{Counted as _, encode as _};
use quorate::codec::digest::{DigestOfRows as _, StateDigest as _};
use quorate::codec::event::abridged::{AbridgedEntry as _, Reader as _};
use quorate::codec::event::filter::{Filter as _, KINDS as _, kind as _};
use quorate::codec::event::stored::{Gist as _, Happened as _, Origin as _, Stored as _, Touched as _};
use quorate::codec::event::{
    Decimals as _, Position as _, Recorded as _, decode as _, decode_entry as _, encode as _,
    without_commands as _, write_entry as _,
};
use quorate::codec::familiar::Familiar as _;
use quorate::codec::json::{any_record as _, record as _};
use quorate::codec::keys::{
    APPLIED as _, CHECKPOINT as _, COMMITTED as _, COUNTED as _, FORMAT as _, IDENTITY as _, KEYFRAMES as _,
    PURGED as _, ROWS as _, SIGNING_KEY as _, VOTE as _, are_together as _, block as _, counted as _,
    entry as _, holds_beside as _, is_outdated as _, keyframe as _, keyframe_of as _, number as _,
    record as _, requests_beside as _,
};
use quorate::codec::local::{decode as _, encode as _, framed as _, message as _, payload as _};
use quorate::codec::merkle::{
    Edge as _, Hash as _, Nodes as _, above as _, consistency as _, empty_root as _, extends as _,
    includes as _, inclusion as _, leaf as _, leaves as _, parent as _, root as _,
};
use quorate::codec::note::{
    Checkpoint as _, NoteError as _, NoteSigner as _, NoteVerifier as _, SignedNote as _, origin as _,
    signer_name as _,
};
use quorate::codec::number::{parse as _, parse_of as _, write as _, write_change as _};
use quorate::codec::packed::{length as _, pack as _, unpack as _};
use quorate::codec::plan::{decode as _, encode as _};
use quorate::codec::policy::{decode_new as _, encode as _, encode_limit as _, encode_new as _};
use quorate::codec::rejection::{
    cut_blocking as _, decode as _, encode as _, encode_blocking as _, shorten as _,
};
use quorate::codec::rows::{count as _, decode as _, encode as _, in_full as _, record_of as _};
use quorate::codec::sha256::Sha256 as _;
use quorate::codec::tell::{
    blocking_text as _, denial_headline as _, distance as _, hold_state as _, is_denial as _, label as _,
    lock_text as _, over_text as _, reasons as _, reasons_at as _, rule_text as _, sentence as _,
    span_text as _, utc as _,
};
use quorate::codec::verdict::{decode as _, encode as _};
use quorate::codec::view::{
    closed_hold as _, drift as _, hold as _, holder as _, quota as _, resource as _, scope as _,
    template as _,
};
use quorate::config::{
    ClientSettings as _, Config as _, ConfigError as _, DiskSettings as _, EventSettings as _,
    LogFormat as _, LogSettings as _, Member as _, PeerSettings as _, Problem as _, RaftSettings as _,
    StartArgs as _, load as _,
};
use quorate::ledger::amount::{
    Amount as _, AmountError as _, MAX_AMOUNT as _, MAX_DECIMALS as _, number_of as _,
};
use quorate::ledger::apply::{
    Applied as _, Applying as _, RefusedClock as _, SWEEP as _, Stamp as _, apply as _, preview as _,
    preview_with as _,
};
use quorate::ledger::command::hold::{
    Commit as _, HoldAmount as _, Line as _, MAX_LINES as _, Mode as _, Release as _, Renew as _,
    Reserve as _, Resize as _,
};
use quorate::ledger::command::plan::{Plan as _, PlannedQuota as _, PlannedScope as _};
use quorate::ledger::command::policy::{
    AdjustQuota as _, CancelSchedule as _, DeleteQuota as _, LockQuota as _, NewLimit as _, NewPolicy as _,
    OverrideQuota as _, SetQuota as _, TransferQuota as _, UnlockQuota as _,
};
use quorate::ledger::command::template::{
    ApplyTemplate as _, MAX_TEMPLATE_QUOTAS as _, PutTemplate as _, TemplateQuota as _,
};
use quorate::ledger::command::tree::{CreateScope as _, DeleteScope as _, MoveScope as _, UpdateScope as _};
use quorate::ledger::command::{
    AdjustQuota as _, ApplyTemplate as _, Batch as _, CancelSchedule as _, Command as _, Commit as _,
    CreateScope as _, DeleteQuota as _, DeleteScope as _, HoldAmount as _, Line as _, LockQuota as _,
    MAX_BATCH as _, MAX_LINES as _, MAX_REASON as _, Mode as _, MoveScope as _, NewLimit as _,
    NewPolicy as _, OverrideQuota as _, Plan as _, PlannedQuota as _, PlannedScope as _, PutTemplate as _,
    Release as _, Renew as _, Reserve as _, Resize as _, SetQuota as _, TemplateQuota as _,
    TransferQuota as _, UnlockQuota as _, UpdateScope as _,
};
use quorate::ledger::drift::{Drift as _, QuotaDrift as _, drift as _};
use quorate::ledger::event::{
    Body as _, Cause as _, Event as _, EventLine as _, HoldAfter as _, Overrun as _, OverrunReason as _,
    Part as _, Reserved as _, Touched as _, TransferSide as _,
};
use quorate::ledger::export::{export as _, export_to as _, is_at_most as _};
use quorate::ledger::hold::{
    CLOSED_HOLDS_KEPT as _, Closing as _, Hold as _, HoldId as _, HoldLine as _, HoldLines as _,
    HoldState as _, Origin as _, Tags as _,
};
use quorate::ledger::holders::Holder as _;
use quorate::ledger::labels::{Labels as _, MAX_LABEL as _, MAX_LABELS as _};
use quorate::ledger::loading::Loading as _;
use quorate::ledger::name::{MAX_DEPTH as _, MAX_NAME as _, Name as _, NameError as _, Path as _};
use quorate::ledger::outcome::{Details as _, Grant as _, Granted as _, Outcome as _, Verdict as _};
use quorate::ledger::quota::{
    Ceiling as _, Clock as _, ClockKind as _, Clocks as _, Enforcement as _, Limit as _, Live as _,
    Lock as _, MAX_DURATION_MS as _, MAX_OVERCOMMIT as _, MAX_SCHEDULED as _, OVERCOMMIT_DECIMALS as _,
    OnReduce as _, Planned as _, Policy as _, PolicyField as _, Quota as _, Scheduled as _, Terms as _,
};
use quorate::ledger::rejection::{
    BelowUse as _, Blocking as _, Malformed as _, Mismatch as _, QuotaName as _, Rejection as _, Rule as _,
    Taken as _, TooSmall as _,
};
use quorate::ledger::request::{
    AHEAD_MS as _, CAPACITY as _, Decided as _, Fingerprint as _, Request as _, RequestId as _,
    WINDOW_MS as _,
};
use quorate::ledger::resource::{Resource as _, ResourceId as _, ResourceKind as _};
use quorate::ledger::rows::{BadRows as _, Changes as _, Count as _, Row as _, RowKey as _, TemplateId as _};
use quorate::ledger::scope::{Account as _, Scope as _, ScopeId as _};
use quorate::ledger::state::{Due as _, State as _};
use quorate::ledger::template::{Applied as _, Template as _};
use quorate::ledger::transfer::{MAX_LOANS as _, Transfer as _};
use quorate::ledger::tree::{ChildPolicy as _, Level as _, SHIPPED as _, Schema as _, TreeRules as _};
use quorate::ledger::warm::{TOGETHER as _, warm_rows as _};
use quorate::ledger::{
    Amount as _, Applied as _, Applying as _, Body as _, Cause as _, Command as _, Event as _,
    Fingerprint as _, Grant as _, Granted as _, Hold as _, HoldId as _, HoldState as _, Labels as _,
    Limit as _, Lock as _, LogTime as _, Malformed as _, Name as _, Outcome as _, Path as _, Policy as _,
    Quota as _, Rejection as _, Request as _, RequestId as _, Resource as _, ResourceId as _,
    ResourceKind as _, Revision as _, Scope as _, ScopeId as _, Stamp as _, State as _, apply as _,
    as_said as _, preview as _, preview_with as _,
};
use quorate::long_work::{
    Aside as _, aside as _, aside_if as _, has_outlived_its_runtime as _, wait_aside as _,
};
use quorate::net::{Connection as _, Listener as _, Net as _, Stream as _, TcpNet as _};
use quorate::node::deadline::{Came as _, deadline as _, timeout as _};
use quorate::node::newcomer::{LostData as _, check as _};
use quorate::node::proofs::{Claim as _, Proof as _};
use quorate::node::relay::RelayService as _;
use quorate::node::retention::Retention as _;
use quorate::node::watch::{Item as _, Message as _, NoEvents as _, Start as _, Wanted as _, Watcher as _};
use quorate::node::{Error as _, ErrorKind as _, Node as _, Parts as _, Read as _, View as _, journal as _};
use quorate::planted::{POSSIBLE as _, choose as _, planted as _};
use quorate::projection::denials::{ABOUT as _, Count as _, Denials as _, Kind as _, counts as _};
use quorate::projection::history::{ABOUT as _, History as _, Subject as _, revisions as _};
use quorate::projection::holders::{ABOUT as _, Amounts as _, Holder as _, Holders as _, largest as _};
use quorate::projection::proofs::{ABOUT as _, Proofs as _, Tree as _};
use quorate::projection::runner::{Next as _, Progress as _, Runner as _};
use quorate::projection::usage::{ABOUT as _, Bucket as _, Period as _, Usage as _, series as _};
use quorate::projection::views::{ViewBatch as _, Views as _};
use quorate::projection::{
    About as _, Folded as _, Journal as _, Projection as _, ProjectionError as _, Written as _, all as _,
};
use quorate::proto::{
    Codec as _, Decoder as _, FieldMask as _, Number as _, Undecoded as _, unreadable as _,
};
use quorate::raft::decide::{Decided as _, decide as _};
use quorate::raft::digest::Digested as _;
use quorate::raft::fault::{Faults as _, Reports as _, faults as _};
use quorate::raft::fresh::Fresh as _;
use quorate::raft::identity::{Identity as _, IdentityError as _, signing_key as _};
use quorate::raft::keyframe::{Keyframe as _, first as _, newest as _};
use quorate::raft::log_store::{Log as _, OpenError as _};
use quorate::raft::network::{Factory as _, Network as _};
use quorate::raft::past::PastError as _;
use quorate::raft::peers::{
    Introduce as _, KEEPALIVE as _, MAX_MESSAGE_BYTES as _, PeerChannel as _, Peers as _, Purpose as _,
    Recognize as _, WINDOW_BYTES as _,
};
use quorate::raft::records::{WITH_REQUESTS as _, WITHOUT_REQUESTS as _, scan as _, space_of as _};
use quorate::raft::recovery::{Recovered as _, RecoveryError as _, recover as _};
use quorate::raft::runtime::{Random as _, Runtime as _, seed_this_thread as _};
use quorate::raft::service::RaftService as _;
use quorate::raft::snapshot::{Builder as _, SnapshotData as _, copy as _};
use quorate::raft::state_machine::{
    Applied as _, Progress as _, StateGuard as _, StateMachine as _, Written as _,
};
use quorate::raft::types::{
    Entry as _, LeaderId as _, LogId as _, Member as _, NodeId as _, Payload as _, Reply as _,
    SnapshotMeta as _, StoredMembership as _, Vote as _,
};
use quorate::raft::wire::{
    decode_append as _, decode_append_result as _, decode_entry as _, decode_log_id as _, decode_member as _,
    decode_stored_membership as _, decode_transfer as _, decode_transfer_reply as _, decode_vote as _,
    decode_vote_reply as _, decode_vote_request as _, encode_append as _, encode_append_result as _,
    encode_entry as _, encode_log_id as _, encode_member as _, encode_stored_membership as _,
    encode_transfer as _, encode_transfer_reply as _, encode_vote as _, encode_vote_reply as _,
    encode_vote_request as _,
};
use quorate::raft::{
    Applied as _, Faults as _, Log as _, Member as _, NodeId as _, OpenBlock as _, Payload as _, Peers as _,
    Raft as _, Reply as _, Settings as _, StartError as _, StateMachine as _, TypeConfig as _, Written as _,
    start as _,
};
use quorate::rng::{Rng as _, SystemRng as _};
use quorate::server::{Parts as _, ServerError as _, run as _};
use quorate::store::rocks::RocksStore as _;
use quorate::store::simulated::{Defect as _, Disk as _, Lost as _, SimulatedStore as _};
use quorate::store::{
    Batch as _, Done as _, Durability as _, FORMAT as _, Health as _, LogStore as _, Medium as _, Op as _,
    Opened as _, Read as _, Received as _, Snapshot as _, SnapshotFile as _, SnapshotReceiver as _,
    Space as _, StateStore as _, Store as _, StoreError as _, StoreFuture as _, VisitAll as _,
};
use quorate::telemetry::{TelemetryError as _, init as _};
