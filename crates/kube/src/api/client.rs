//! Reads of the counted kinds from the API server.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use kube::Resource as _;
use kube::api::{GetParams, ListParams};
use kube::core::{ApiResource, DynamicObject, GroupVersionKind, ObjectList, Request};
use kube::discovery::{ApiCapabilities, Scope};
use quorate_base::values::kubernetes::is_dns_name;
use serde_json::Value;
use serde_json::value::RawValue;
use tokio::time::{Instant, timeout};

use super::kubeconfig::Access;
use super::permissions::NODES;
use super::transport::Transport;
use crate::common::error::Error;
use crate::model::kind::Kind;
use crate::model::node_filter::Term;
use crate::model::object::{Object, Reference};

const GET_TIMEOUT: Duration = Duration::from_secs(5);
pub(crate) const PAGE_SIZE: u32 = 250;
/// Nodes are large, and one that is ready suffices.
const NODE_SAMPLE: u32 = 16;

pub(crate) enum Lookup {
    Found(Value),
    Missing,
    Forbidden,
}

pub(crate) struct Api {
    pub transport: Arc<Transport>,
    client: kube::Client,
    /// The kinds of `--count`.
    discovered: OnceLock<BTreeMap<Kind, ApiResource>>,
}

impl Api {
    pub(crate) fn new(access: Access) -> Result<Self, String> {
        let transport = Arc::new(Transport::new(access)?);
        let shared = Arc::clone(&transport);
        let service = tower::service_fn(move |request| Arc::clone(&shared).send(request));
        Ok(Self { transport, client: kube::Client::new(service, "default"), discovered: OnceLock::new() })
    }

    pub(crate) fn client(&self) -> kube::Client {
        self.client.clone()
    }

    /// Finds the version of each kind, and checks that it can be counted.
    pub(crate) async fn discover(&self, kinds: &[Kind]) -> Result<(), Error> {
        let mut discovered = BTreeMap::new();
        for kind in kinds.iter().filter(|kind| !Kind::ALWAYS.contains(kind)) {
            let invalid = |problem: &str| Error::Invalid(format!("--count {}: {problem}", kind.name()));
            let (resource, capabilities) = self
                .served(kind)
                .await?
                .ok_or_else(|| invalid("the API server has no such resource; see: kubectl api-resources"))?;
            if capabilities.scope != Scope::Namespaced || !capabilities.supports_operation("watch") {
                return Err(invalid("only a namespaced resource that can be watched is counted"));
            }
            let request = Request::new(DynamicObject::url_path(&resource, None));
            match self.read(request.list_metadata(&ListParams::default().limit(1))).await {
                Err(kube::Error::Api(status)) if status.code == 403 => return Err(invalid(&status.message)),
                listed => listed?,
            };
            discovered.insert(kind.clone(), resource);
        }
        self.discovered.get_or_init(|| discovered);
        Ok(())
    }

    async fn served(&self, kind: &Kind) -> Result<Option<(ApiResource, ApiCapabilities)>, Error> {
        let served = match Box::pin(kube::discovery::group(&self.client, kind.group())).await {
            Err(kube::Error::Discovery(_)) => Vec::new(),
            group => group?.resources_by_stability(),
        };
        Ok(served.into_iter().find(|(resource, _)| resource.plural == kind.plural()))
    }

    pub(crate) fn resource(&self, kind: &Kind) -> ApiResource {
        let discovered = self.discovered.get().and_then(|discovered| discovered.get(kind)).cloned();
        discovered.unwrap_or_else(|| {
            ApiResource::from_gvk_with_plural(&GroupVersionKind::gvk(kind.group(), "v1", ""), kind.plural())
        })
    }

    fn path(&self, kind: &Kind, namespace: Option<&str>) -> String {
        DynamicObject::url_path(&self.resource(kind), namespace.filter(|_| *kind != Kind::Namespace))
    }

    /// When the API server last accepted a watch of this kind.
    pub(crate) fn watched_at(&self, kind: &Kind) -> Option<Instant> {
        self.transport.watched_at(&self.path(kind, None))
    }

    /// The object as it is now. `namespace` is ignored for a namespace.
    pub(crate) async fn get(
        &self,
        kind: &Kind,
        namespace: &str,
        name: &str,
    ) -> Result<Option<Object>, Error> {
        let get = if kind.is_metadata_only() { Request::get_metadata } else { Request::get };
        let request = get(&Request::new(self.path(kind, Some(namespace))), name, &GetParams::default());
        match timeout(GET_TIMEOUT, self.read(request)).await {
            Err(_) => Err(Error::Api("no answer in time".to_owned())),
            // By the reason, since the 404 of a proxy must release nothing.
            Ok(Err(kube::Error::Api(status))) if status.reason == "NotFound" => Ok(None),
            Ok(text) => Object::parse(kind, text?.as_bytes()).map(Some).map_err(unreadable),
        }
    }

    /// The object as it is now, unless another has taken its name.
    pub(crate) async fn stored(&self, object: &Reference) -> Result<Option<Object>, Error> {
        let stored = self.get(&object.kind, &object.namespace, &object.name).await?;
        Ok(stored.filter(|stored| stored.metadata.uid == object.uid))
    }

    /// The scope of a namespace as it is now.
    pub(crate) async fn scope_of(&self, namespace: &str) -> Result<Option<String>, Error> {
        Ok(self.get(&Kind::Namespace, "", namespace).await?.and_then(|namespace| namespace.scope()))
    }

    /// A whole object of version `v1`, which a narrower role may not be allowed to read.
    pub(crate) async fn look_up(
        &self,
        kind: &Kind,
        namespace: Option<&str>,
        name: &str,
    ) -> Result<Lookup, Error> {
        if !is_dns_name(name) {
            return Ok(Lookup::Missing);
        }
        let request = Request::new(self.path(kind, namespace)).get(name, &GetParams::default());
        match timeout(GET_TIMEOUT, self.read(request)).await {
            Err(_) => Err(Error::Api("no answer in time".to_owned())),
            Ok(Err(kube::Error::Api(status))) if status.reason == "NotFound" => Ok(Lookup::Missing),
            Ok(Err(kube::Error::Api(status))) if status.code == 403 => Ok(Lookup::Forbidden),
            Ok(text) => serde_json::from_str(&text?).map(Lookup::Found).map_err(unreadable),
        }
    }

    /// Whether a node matches a term, and for `is_usable` is ready and not cordoned. `None` if the role may not list
    /// nodes, or the term is malformed.
    pub(crate) async fn has_node(&self, term: &Term, is_usable: bool) -> Result<Option<bool>, Error> {
        let uncordoned = is_usable.then_some("spec.unschedulable=false");
        let fields: Vec<_> = term.fields.iter().map(String::as_str).chain(uncordoned).collect();
        let selected = ListParams::default().labels(&term.labels.join(",")).fields(&fields.join(","));
        let sample = selected.limit(if is_usable { NODE_SAMPLE } else { 1 });
        let request = Request::new(self.path(&Kind::of_name(NODES), None)).list(&sample);
        let page: Object = match timeout(GET_TIMEOUT, self.read(request)).await {
            Err(_) => return Err(Error::Api("no answer in time".to_owned())),
            Ok(Err(kube::Error::Api(status))) if matches!(status.code, 400 | 403) => return Ok(None),
            Ok(text) => serde_json::from_str(&text?).map_err(unreadable)?,
        };
        let is_found = page.items.iter().flatten().any(|node| !is_usable || node.is_ready());
        Ok(Some(is_found || is_usable && !page.metadata.next_page.is_empty()))
    }

    /// Visits the objects of one namespace, or of all, that now match a label selector.
    pub(crate) async fn list(
        &self,
        kind: &Kind,
        namespace: Option<&str>,
        labels: &str,
        mut visit: impl FnMut(&Object),
    ) -> Result<(), Error> {
        let list = if kind.is_metadata_only() { Request::list_metadata } else { Request::list };
        let mut request = Request::new(self.path(kind, namespace));
        let mut parameters = ListParams::default().limit(PAGE_SIZE);
        parameters.label_selector = (!labels.is_empty()).then(|| labels.to_owned());
        loop {
            let text = match self.read(list(&request, &parameters)).await {
                Err(kube::Error::Api(status)) if status.code == 404 => {
                    // A deleted CustomResourceDefinition takes its objects along, and a retired version does not.
                    let Some((resource, _)) = self.served(kind).await? else { return Ok(()) };
                    request = Request::new(DynamicObject::url_path(&resource, namespace));
                    self.read(list(&request, &parameters)).await?
                }
                text => text?,
            };
            let page: ObjectList<Box<RawValue>> = serde_json::from_str(&text).map_err(unreadable)?;
            for item in &page.items {
                visit(&Object::parse(kind, item.get().as_bytes()).map_err(unreadable)?);
                tokio::task::coop::consume_budget().await;
            }
            parameters.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
            if parameters.continue_token.is_none() {
                return Ok(());
            }
        }
    }

    async fn read(
        &self,
        request: Result<hyper::Request<Vec<u8>>, kube::core::request::Error>,
    ) -> kube::Result<String> {
        Box::pin(self.client.request_text(request.map_err(kube::Error::BuildRequest)?)).await
    }
}

pub(crate) fn unreadable(error: serde_json::Error) -> Error {
    Error::Api(format!("an answer cannot be read: {error}"))
}
