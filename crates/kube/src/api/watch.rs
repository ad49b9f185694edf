//! Follows objects with the watcher of kube-rs, and knows when a watch is lost.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use kube::core::ApiResource;
use kube::runtime::watcher::{self, DefaultBackoff, Event, watcher};
use serde::de::DeserializeOwned;

use super::cache::Cache;
use super::client::{Api, PAGE_SIZE, unreadable};
use super::raw::Raw;
use crate::common::RETRY;
use crate::common::error::Error;
use crate::common::metrics::Metrics;
use crate::model::kind::Kind;
use crate::model::object::Object;

/// Resuming a watch costs the API server little, unlike a list.
const MAX_RESUME_PAUSE: Duration = Duration::from_secs(4);
const MIN_SILENCE: Duration = Duration::from_secs(2);

pub(crate) struct Watches {
    pub api: Arc<Api>,
    pub cache: Arc<Cache>,
    pub metrics: Arc<Metrics>,
    pub admission_ttl_ms: u64,
}

impl Watches {
    /// An open watch outlives its token and may die silently, so only a new one proves anything.
    fn watch_seconds(&self) -> u32 {
        u32::try_from(self.admission_ttl_ms / 6_000).unwrap_or(u32::MAX).clamp(1, 20)
    }

    /// Fails if an object of this kind might not be seen before its admission expires.
    pub(crate) fn check(&self, kind: &Kind) -> Result<(), Error> {
        let limit = Duration::from_millis(self.admission_ttl_ms / 2).max(MIN_SILENCE);
        for kind in [kind, &Kind::Namespace] {
            if self.api.watched_at(kind).max(self.cache.listed_at(kind)).is_none_or(|at| at.elapsed() > limit)
            {
                return Err(Error::Api(format!("the watch of {} is lost", kind.name())));
            }
        }
        Ok(())
    }

    /// Follows all objects of a counted kind, and never ends.
    pub(crate) async fn watch_kind(&self, kind: &Kind, handle: impl FnMut(Event<Object>)) {
        let (resource, parse) = (self.api.resource(kind), |json: &str| Object::parse(kind, json.as_bytes()));
        if kind.is_metadata_only() {
            self.follow::<_, true>(resource, None, "", parse, handle).await;
        } else {
            self.follow::<_, false>(resource, None, "", parse, handle).await;
        }
    }

    /// Follows the objects that match a label selector, and never ends.
    pub(crate) async fn watch<T: DeserializeOwned>(
        &self,
        resource: ApiResource,
        namespace: Option<&str>,
        labels: &str,
        handle: impl FnMut(Event<T>),
    ) {
        self.follow::<T, false>(resource, namespace, labels, |json| serde_json::from_str(json), handle).await;
    }

    async fn follow<T, const METADATA_ONLY: bool>(
        &self,
        resource: ApiResource,
        namespace: Option<&str>,
        labels: &str,
        parse: impl Fn(&str) -> serde_json::Result<T>,
        mut handle: impl FnMut(Event<T>),
    ) {
        let objects: kube::Api<Raw<METADATA_ONLY>> = match namespace {
            Some(namespace) => kube::Api::namespaced_with(self.api.client(), namespace, &resource),
            None => kube::Api::all_with(self.api.client(), &resource),
        };
        let mut config = watcher::Config::default().timeout(self.watch_seconds()).page_size(PAGE_SIZE);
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
                self.metrics.report(&format!("watch {}", resource.plural), &error);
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
