//! A container without a request would escape a quota on CPU or memory.

use quorate_client::Client;
use rust_decimal::Decimal;

use crate::common::error::Error;
use crate::ledger::catalog::Catalog;
use crate::model::kind::Kind;
use crate::model::object::Object;
use crate::model::usage::{pod, scopes};

/// Names those containers, in the words of a `ResourceQuota`.
pub(super) async fn missing_requests(
    client: &Client,
    catalog: &Catalog,
    scope: &str,
    object: &Object,
) -> Result<Option<String>, Error> {
    let mut missing = Vec::new();
    for (name, containers) in pod::unspecified(object) {
        let mut probe = scopes::markers(&Kind::Pod, object);
        probe.insert(name.to_owned(), Decimal::ONE);
        let probe = catalog.convert(&probe).map_err(Error::Invalid)?;
        // A remembered quota is confirmed, since no reservation would show that it was deleted.
        let probe = catalog.governed_from_memory(scope, &probe).unwrap_or(probe);
        if !catalog.governed_now(client, scope, probe).await?.is_empty() {
            missing.push(format!("{name} for: {}", containers.join(",")));
        }
    }
    Ok((!missing.is_empty()).then(|| format!("failed quota: {scope}: must specify {}", missing.join("; "))))
}
