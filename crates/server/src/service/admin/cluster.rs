//! The nodes.

use std::sync::Arc;

use futures_util::{Stream, TryStreamExt as _};
use quorate_codec::settings;
use quorate_ledger::command::{AuditedOperation, OperationKind};
use quorate_ledger::value::Setting;
use quorate_proto::v1;

use crate::service::{Caller, Failure, Operation, Service};

type Changed = Result<v1::ClusterChangeResponse, Failure>;

fn changed(result: Result<(), impl Into<Failure>>) -> Changed {
    result.map(|()| v1::ClusterChangeResponse {}).map_err(Into::into)
}

fn addresses(client: &str, peer: &str) -> String {
    let given = [("client", client), ("peer", peer)].into_iter().filter(|(_, address)| !address.is_empty());
    given.map(|(port, address)| format!("{port} {address:.300}")).collect::<Vec<_>>().join(", ")
}

impl Service {
    pub(in crate::service) async fn status(
        &self,
        _: &Caller,
        request: v1::StatusRequest,
    ) -> Result<v1::StatusResponse, Failure> {
        if !request.local {
            self.node.check_member()?;
            return Ok(self.node.status(request.digest).await);
        }
        let nodes = vec![self.node.own_status(request.digest).await];
        Ok(v1::StatusResponse { cluster: self.node.cluster().to_owned(), nodes })
    }

    pub(in crate::service) async fn get_cluster_settings(
        &self,
        caller: &Caller,
        request: v1::GetClusterSettingsRequest,
    ) -> Result<v1::GetClusterSettingsResponse, Failure> {
        let state = self.view(caller, request.read).await?;
        let settings = Some(settings::encode(&state.settings().only(Setting::ALL.iter().copied())));
        Ok(v1::GetClusterSettingsResponse {
            settings,
            revision: state.revision(),
            cluster_version: state.version(),
        })
    }

    pub(crate) async fn create_backup(
        &self,
        caller: &Caller,
        request: v1::CreateBackupRequest,
    ) -> Result<impl Stream<Item = Result<v1::BackupChunk, Failure>> + use<>, Failure> {
        let need = Operation::CreateBackup.need();
        self.authorize(caller, need, None).await?;
        let (backup_revision, chunks) = self.node.backups().requested(request.local, caller.deadline).await?;
        // This replica may have caught up meanwhile.
        self.authorize_locally(caller, need, None)?;
        let operation = AuditedOperation::new(OperationKind::Backup, self.node.id());
        self.audit(Some(caller), AuditedOperation { backup_revision, ..operation }).await;
        Ok(chunks.map_ok(|data| v1::BackupChunk { data }).err_into())
    }

    pub(in crate::service) async fn add_node(&self, caller: &Caller, request: v1::AddNodeRequest) -> Changed {
        let member = request.member.clone().unwrap_or_default();
        let mut operation = AuditedOperation::new(OperationKind::AddNode, member.node_id);
        operation.detail = addresses(&member.client_address, &member.peer_address);
        let (node, deadline) = (Arc::clone(&self.node), caller.deadline);
        changed(self.audited(caller, operation, async move { node.add_node(request, deadline).await }).await)
    }

    pub(in crate::service) async fn promote_node(
        &self,
        caller: &Caller,
        request: v1::PromoteNodeRequest,
    ) -> Changed {
        let operation = AuditedOperation::new(OperationKind::PromoteNode, request.node_id);
        let (node, deadline) = (Arc::clone(&self.node), caller.deadline);
        changed(
            self.audited(caller, operation, async move { node.promote_node(request, deadline).await }).await,
        )
    }

    pub(in crate::service) async fn remove_node(
        &self,
        caller: &Caller,
        request: v1::RemoveNodeRequest,
    ) -> Changed {
        let operation = AuditedOperation::new(OperationKind::RemoveNode, request.node_id);
        let (node, deadline) = (Arc::clone(&self.node), caller.deadline);
        let removal = async move { node.remove_node(request, deadline).await };
        if operation.node_id == self.node.id() {
            // A removed node cannot propose.
            self.audit(Some(caller), AuditedOperation { unconfirmed: true, ..operation }).await;
            return changed(removal.await);
        }
        changed(self.audited(caller, operation, removal).await)
    }

    pub(in crate::service) async fn move_node(
        &self,
        caller: &Caller,
        request: v1::MoveNodeRequest,
    ) -> Result<v1::MoveNodeResponse, Failure> {
        let mut operation = AuditedOperation::new(OperationKind::MoveNode, request.node_id);
        operation.detail = addresses(&request.client_address, &request.peer_address);
        let (node, deadline) = (Arc::clone(&self.node), caller.deadline);
        self.audited(caller, operation, async move { node.move_node(request, deadline).await }).await
    }

    pub(in crate::service) fn list_members(
        &self,
        _: &Caller,
        _: v1::ListMembersRequest,
    ) -> impl Future<Output = Result<v1::ListMembersResponse, Failure>> + use<> {
        std::future::ready(Ok(self.node.list_members()))
    }

    pub(in crate::service) async fn transfer_leadership(
        &self,
        caller: &Caller,
        request: v1::TransferLeadershipRequest,
    ) -> Changed {
        changed(self.node.transfer_leadership(request, caller.deadline).await)
    }

    pub(in crate::service) async fn take_snapshot(
        &self,
        caller: &Caller,
        _: v1::TakeSnapshotRequest,
    ) -> Result<v1::TakeSnapshotResponse, Failure> {
        let snapshot_index = self.node.take_snapshot(caller.deadline).await?;
        Ok(v1::TakeSnapshotResponse { node_id: self.node.id(), snapshot_index })
    }
}
