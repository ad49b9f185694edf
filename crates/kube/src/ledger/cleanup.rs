//! The holds of a cluster that was deleted or rebuilt, which no controller releases any more.

use quorate_client::{Client, v1};

use super::holds;
use crate::common::error::Error;
use crate::model::marks::GangKind;

/// All holds and waiters of a cluster, except those of the incarnation `kept_uid`. Waiters come first, so that
/// releasing in this order grants none of them.
pub async fn holds_of_cluster(
    client: &Client,
    cluster: &str,
    kept_uid: Option<&str>,
) -> Result<Vec<v1::Hold>, Error> {
    let mut all = Vec::new();
    for family in
        ["kube", GangKind::Jobs.family(), GangKind::Pods.family(), holds::STANDBY_FAMILY, holds::NODES_FAMILY]
    {
        all.append(&mut holds::list(client, &format!("{family}/{cluster}"), "").await?.holds);
    }
    all.retain(|hold| {
        kept_uid.is_none_or(|kept| hold.labels.get(holds::CLUSTER_UID).is_some_and(|uid| uid != kept))
    });
    all.sort_by_key(|hold| (!holds::is_waiting(hold), hold.hold_id));
    Ok(all)
}

/// A hold that has ended meanwhile is no error.
pub async fn release_hold(client: &Client, hold_id: u64) -> Result<(), Error> {
    let id = Box::pin(client.new_request_id()).await?;
    match Box::pin(client.release(id, v1::ReleaseRequest { hold_id, ..Default::default() }))
        .await
        .map_err(Error::from)
    {
        Err(error) if !error.is_lost_race() => Err(error),
        _ => Ok(()),
    }
}
