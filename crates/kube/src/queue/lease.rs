//! A gang's record is stored in a Lease, out of the tenants' reach, and changes by compare-and-swap.

use std::ops::{Deref, DerefMut};

use kube::ResourceExt as _;
use kube::api::{DeleteParams, DynamicObject, ObjectMeta, PostParams, Preconditions};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::objects::{LEASES, found, took_effect};
use crate::api::client::Api;
use crate::common::error::Error;
use crate::model::marks::{GangKind, JOB_NAME};
use crate::model::object::Reference;

const RECORD: &str = "quorate.io/record";

#[derive(Clone, Default)]
pub(super) struct LeaseRecord<T> {
    lease: Box<ObjectMeta>,
    content: T,
}

impl<T> Deref for LeaseRecord<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.content
    }
}

impl<T> DerefMut for LeaseRecord<T> {
    fn deref_mut(&mut self) -> &mut T {
        &mut self.content
    }
}

impl<T> LeaseRecord<T> {
    /// Makes a number unique, even if the Lease is deleted and created again.
    pub(super) fn unique(&self, number: u64) -> String {
        format!("{}.{number}", self.lease.uid.as_deref().unwrap_or_default())
    }

    pub(super) fn version(&self) -> Option<&String> {
        self.lease.resource_version.as_ref()
    }
}

pub(super) fn gang_of(kind: GangKind, lease: &DynamicObject) -> Option<Reference> {
    let (namespace, _) = lease.metadata.name.as_ref()?.split_once('.')?;
    Some(kind.id(namespace, lease.annotations().get(JOB_NAME)?, lease.labels().get(kind.label())?))
}

/// The record of one gang.
pub(super) struct Records<'a> {
    pub id: &'a Reference,
    pub kind: GangKind,
    pub api: &'a Api,
    pub namespace: &'a str,
}

impl Records<'_> {
    fn leases(&self) -> kube::Api<DynamicObject> {
        LEASES.api(self.api, self.namespace)
    }

    fn lease_name(&self) -> String {
        format!(
            "{}.{}{}",
            self.id.namespace,
            self.id.uid,
            if self.kind == GangKind::Pods { ".pods" } else { "" }
        )
    }

    pub(super) async fn load<T: DeserializeOwned>(&self) -> Result<Option<LeaseRecord<T>>, Error> {
        let name = self.lease_name();
        let lease = found(self.leases().get(&name).await)?;
        let Some(lease) = lease.filter(|lease| gang_of(self.kind, lease).as_ref() == Some(self.id)) else {
            return Ok(None);
        };
        let content = serde_json::from_str(lease.annotations().get(RECORD).map_or("", String::as_str))
            .map_err(|error| Error::Api(format!("the Lease {name} is damaged, so delete it: {error}")))?;
        Ok(Some(LeaseRecord { lease: Box::new(lease.metadata), content }))
    }

    /// Returns false if the stored record has changed since this one was read.
    pub(super) async fn store<T: Serialize>(&self, record: &mut LeaseRecord<T>) -> Result<bool, Error> {
        let name = self.lease_name();
        let mut lease = DynamicObject::new(&name, &LEASES.resource()).data(serde_json::json!({}));
        // Without its uid, an update would bring a deleted Lease back.
        lease.metadata = ObjectMeta { name: Some(name.clone()), ..*record.lease.clone() };
        lease.labels_mut().insert(self.kind.label().to_owned(), self.id.uid.clone());
        let text = serde_json::to_string(&record.content).expect("a record has only strings as keys");
        lease
            .annotations_mut()
            .extend([(JOB_NAME.to_owned(), self.id.name.clone()), (RECORD.to_owned(), text)]);
        let written = match record.lease.uid {
            Some(_) => self.leases().replace(&name, &PostParams::default(), &lease).await,
            None => self.leases().create(&PostParams::default(), &lease).await,
        };
        took_effect(written.map(|lease| *record.lease = lease.metadata))
    }

    pub(super) async fn delete<T>(&self, record: &LeaseRecord<T>) -> Result<bool, Error> {
        let ObjectMeta { uid, resource_version, .. } = *record.lease.clone();
        let unchanged = DeleteParams::default().preconditions(Preconditions { uid, resource_version });
        took_effect(self.leases().delete_opt(&self.lease_name(), &unchanged).await)
    }
}
