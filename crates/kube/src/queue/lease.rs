//! A gang's record is stored in a Lease, out of the tenants' reach, and changes by compare-and-swap.

use std::ops::{Deref, DerefMut};

use kube::api::{DeleteParams, DynamicObject, ObjectMeta, PostParams, Preconditions};
use kube::{Api, ResourceExt as _};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::Gang;
use super::objects::{self, LEASES};
use crate::common::error::Error;
use crate::model::marks::{Flavor, JOB_NAME};
use crate::model::object::Reference;

const RECORD: &str = "quorate.io/record";

#[derive(Clone, Default)]
pub(super) struct Stored<T> {
    lease: Box<ObjectMeta>,
    content: T,
}

impl<T> Deref for Stored<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.content
    }
}

impl<T> DerefMut for Stored<T> {
    fn deref_mut(&mut self) -> &mut T {
        &mut self.content
    }
}

impl<T> Stored<T> {
    /// Makes a number unique, even if the Lease is deleted and created again.
    pub(super) fn unique(&self, number: u64) -> String {
        format!("{}.{number}", self.lease.uid.as_deref().unwrap_or_default())
    }

    pub(super) fn version(&self) -> Option<&String> {
        self.lease.resource_version.as_ref()
    }
}

pub(super) fn gang_of(flavor: Flavor, lease: &DynamicObject) -> Option<Reference> {
    let (namespace, _) = lease.metadata.name.as_ref()?.split_once('.')?;
    Some(flavor.id(namespace, lease.annotations().get(JOB_NAME)?, lease.labels().get(flavor.label())?))
}

impl Gang<'_> {
    fn leases(&self) -> Api<DynamicObject> {
        LEASES.api(self.kube, &self.gangs.namespace)
    }

    fn lease_name(&self) -> String {
        format!(
            "{}.{}{}",
            self.id.namespace,
            self.id.uid,
            if self.gangs.flavor == Flavor::Pods { ".pods" } else { "" }
        )
    }

    pub(super) async fn load<T: DeserializeOwned>(&self) -> Result<Option<Stored<T>>, Error> {
        let name = self.lease_name();
        let lease = objects::found(self.leases().get(&name).await)?;
        let Some(lease) = lease.filter(|lease| gang_of(self.gangs.flavor, lease).as_ref() == Some(self.id))
        else {
            return Ok(None);
        };
        let content = serde_json::from_str(lease.annotations().get(RECORD).map_or("", String::as_str))
            .map_err(|error| Error::Api(format!("the Lease {name} is damaged, so delete it: {error}")))?;
        Ok(Some(Stored { lease: Box::new(lease.metadata), content }))
    }

    /// Returns false if the stored record has changed since this one was read.
    pub(super) async fn store<T: Serialize>(&self, record: &mut Stored<T>) -> Result<bool, Error> {
        let name = self.lease_name();
        let mut lease = DynamicObject::new(&name, &LEASES.resource()).data(serde_json::json!({}));
        // Without its uid, an update would bring a deleted Lease back.
        lease.metadata = ObjectMeta { name: Some(name.clone()), ..*record.lease.clone() };
        lease.labels_mut().insert(self.gangs.flavor.label().to_owned(), self.id.uid.clone());
        let text = serde_json::to_string(&record.content).expect("a record has only strings as keys");
        lease
            .annotations_mut()
            .extend([(JOB_NAME.to_owned(), self.id.name.clone()), (RECORD.to_owned(), text)]);
        let written = match record.lease.uid {
            Some(_) => self.leases().replace(&name, &PostParams::default(), &lease).await,
            None => self.leases().create(&PostParams::default(), &lease).await,
        };
        objects::took_effect(written.map(|lease| *record.lease = lease.metadata))
    }

    pub(super) async fn delete_record<T>(&self, record: &Stored<T>) -> Result<bool, Error> {
        let ObjectMeta { uid, resource_version, .. } = *record.lease.clone();
        let unchanged = DeleteParams::default().preconditions(Preconditions { uid, resource_version });
        objects::took_effect(self.leases().delete_opt(&self.lease_name(), &unchanged).await)
    }
}
