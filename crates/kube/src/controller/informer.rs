//! Feeds the cache from the watcher of kube-rs, and knows when a watch is lost.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use kube::core::ApiResource;
use kube::runtime::watcher::{self, DefaultBackoff, Event, watcher};
use serde::de::DeserializeOwned;

use crate::Kube;
use crate::RETRY;
use crate::api::cache::View;
use crate::api::client::{PAGE_SIZE, unreadable};
use crate::api::raw::Raw;
use crate::common::error::Error;
use crate::model::kind::Kind;
use crate::model::object::{Object, Reference};
use crate::model::workload::Workload;

/// Resuming a watch costs the API server little, unlike a list.
const MAX_RESUME_PAUSE: Duration = Duration::from_secs(4);
const MIN_SILENCE: Duration = Duration::from_secs(2);

impl Kube {
    /// An open watch outlives its token and may die silently, so only a new one proves anything.
    fn watch_seconds(&self) -> u32 {
        u32::try_from(self.settings.admission_ttl_ms / 6_000).unwrap_or(u32::MAX).clamp(1, 20)
    }

    /// Fails if an object of this kind might not be seen before its admission expires.
    pub(crate) fn check_watches(&self, kind: &Kind) -> Result<(), Error> {
        let limit = Duration::from_millis(self.settings.admission_ttl_ms / 2).max(MIN_SILENCE);
        for kind in [kind, &Kind::Namespace] {
            if self.api.watched_at(kind).max(self.cache.listed_at(kind)).is_none_or(|at| at.elapsed() > limit)
            {
                return Err(Error::Api(format!("the watch of {} is lost", kind.name())));
            }
        }
        Ok(())
    }

    fn observe(&self, kind: &Kind, object: &Object, is_deleted: bool) {
        if *kind == Kind::Pod
            && (is_deleted || object.is_terminating() || object.has_finished())
            && let Some(workload) = Workload::of(object).filter(Workload::is_service)
        {
            self.leaving.insert(&object.metadata.uid, workload);
        }
        if !self.cache.update(kind, object, is_deleted) {
            return;
        }
        if *kind == Kind::Namespace {
            return self.cache.reconcile_due.notify_one();
        }
        let reference = Reference::new(kind, object);
        let is_own = self.pending.note_stored(&reference.uid);
        if !is_own && self.cache.scope(&reference.namespace) == Some(None) {
            return;
        }
        if is_deleted || object.has_finished() {
            self.queue.push(reference, true);
        } else if !is_own {
            self.queue.push_later(reference);
        }
    }
}

/// Keeps the cache of one kind current.
pub(crate) async fn run(kube: Arc<Kube>, kind: Kind) {
    let mut list = View::default();
    let handle = |event: Event<Object>| match event {
        Event::Init => list = View::default(),
        Event::InitApply(object) => {
            list.update(&kind, &object, false);
        }
        Event::InitDone => {
            kube.cache.replace(&kind, std::mem::take(&mut list));
            kube.pending.note_listed(&kube.cache);
        }
        Event::Apply(object) => kube.observe(&kind, &object, false),
        Event::Delete(object) => kube.observe(&kind, &object, true),
    };
    let (resource, parse) = (kube.api.resource(&kind), |json: &str| Object::parse(&kind, json.as_bytes()));
    if kind.is_metadata_only() {
        follow::<_, true>(&kube, resource, None, "", parse, handle).await;
    } else {
        follow::<_, false>(&kube, resource, None, "", parse, handle).await;
    }
}

/// Follows the objects that match a label selector, and never ends.
pub(crate) async fn watch<T: DeserializeOwned>(
    kube: &Kube,
    resource: ApiResource,
    namespace: Option<&str>,
    labels: &str,
    handle: impl FnMut(Event<T>),
) {
    follow::<T, false>(kube, resource, namespace, labels, |json| serde_json::from_str(json), handle).await;
}

async fn follow<T, const METADATA_ONLY: bool>(
    kube: &Kube,
    resource: ApiResource,
    namespace: Option<&str>,
    labels: &str,
    parse: impl Fn(&str) -> serde_json::Result<T>,
    mut handle: impl FnMut(Event<T>),
) {
    let objects: kube::Api<Raw<METADATA_ONLY>> = match namespace {
        Some(namespace) => kube::Api::namespaced_with(kube.api.client(), namespace, &resource),
        None => kube::Api::all_with(kube.api.client(), &resource),
    };
    let mut config = watcher::Config::default().timeout(kube.watch_seconds()).page_size(PAGE_SIZE);
    config.label_selector = (!labels.is_empty()).then(|| labels.to_owned());
    let (mut listing, mut resuming) = (DefaultBackoff::default(), DefaultBackoff::default());
    let mut events = watcher(objects.clone(), config.clone()).boxed();
    while let Some(event) = events.next().await {
        // Admissions share the thread.
        tokio::task::coop::consume_budget().await;
        let (error, can_resume) = match event.map(|event| parsed(event, &parse).map(&mut handle)) {
            Ok(Ok(())) => continue,
            Ok(Err(error)) => (Some(unreadable(error)), false),
            Err(error) => classify(error),
        };
        if let Some(error) = error {
            kube.report(&format!("watch {}", resource.plural), &error);
        }
        let pause = if can_resume {
            resuming.next().min(Some(MAX_RESUME_PAUSE))
        } else {
            events = watcher(objects.clone(), config.clone()).boxed();
            listing.next()
        };
        tokio::time::sleep(pause.unwrap_or(RETRY)).await;
    }
}

fn parsed<T, const METADATA_ONLY: bool>(
    event: Event<Raw<METADATA_ONLY>>,
    parse: impl Fn(&str) -> serde_json::Result<T>,
) -> serde_json::Result<Event<T>> {
    match event {
        Event::Init => Ok(Event::Init),
        Event::InitApply(raw) => parse(raw.json.get()).map(Event::InitApply),
        Event::InitDone => Ok(Event::InitDone),
        Event::Apply(raw) => parse(raw.json.get()).map(Event::Apply),
        Event::Delete(raw) => parse(raw.json.get()).map(Event::Delete),
    }
}

/// The error to report, and whether the watch can resume without a list.
fn classify(error: watcher::Error) -> (Option<Error>, bool) {
    use watcher::Error::{InitialListFailed, NoResourceVersion, WatchError, WatchFailed, WatchStartFailed};
    match error {
        WatchError(status) | WatchStartFailed(kube::Error::Api(status)) if status.code == 410 => {
            (None, false)
        }
        // The version is ahead of the API server's, as after a restore of etcd.
        WatchStartFailed(kube::Error::Api(status)) if status.reason == "Timeout" => {
            (Some(kube::Error::Api(status).into()), false)
        }
        WatchStartFailed(error) | WatchFailed(error @ kube::Error::ReadEvents(_)) => {
            (Some(error.into()), true)
        }
        WatchError(status) => (Some(kube::Error::Api(status).into()), false),
        InitialListFailed(error) | WatchFailed(error) => (Some(error.into()), false),
        NoResourceVersion => (Some(Error::Api("an object has no resourceVersion".to_owned())), false),
    }
}
