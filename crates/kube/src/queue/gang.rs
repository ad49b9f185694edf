//! The handles on one gang, which may be gone or may never have existed. Each borrows only what it uses of the queue.

use std::sync::atomic::AtomicUsize;

use super::Queue;
use super::holds::Holds;
use super::lease::Records;
use super::objects::Objects;
use super::requests::Requests;
use crate::model::object::Reference;

pub(super) struct Gang<'a> {
    pub id: &'a Reference,
    pub queue: &'a Queue,
    pub objects: Objects<'a>,
    pub records: Records<'a>,
    pub holds: Holds<'a>,
    pub requests: Requests<'a>,
}

impl<'a> Gang<'a> {
    pub(super) fn new(queue: &'a Queue, id: &'a Reference) -> Self {
        let Queue { api, ledger, catalog, standbys, metrics, actions, work, restore, ended, .. } = queue;
        let kind = queue.kind;
        let holds = Holds { id, kind, ledger, catalog, work, restore, actions };
        Self {
            id,
            queue,
            objects: Objects { id, kind, api, ended, work, metrics, listed_pods: AtomicUsize::new(0) },
            records: Records { id, kind, api, namespace: &queue.config.namespace },
            holds,
            requests: Requests { holds, client: &ledger.client, catalog, standbys },
        }
    }
}
