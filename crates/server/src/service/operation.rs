//! The operations of the API and the handler of each, generated from the protos by `proto/build/codegen/server.rs`.

use quorate_codec::command::Message;

use crate::service::call::normalize::text::Texts;
use crate::service::{Caller, Failure, Service};

/// A request for [`Service::execute`].
pub(crate) trait Command: Send {
    const OPERATION: Operation;
    type Response;

    fn execute(
        self,
        service: &Service,
        caller: &Caller,
    ) -> impl Future<Output = Result<Self::Response, Failure>> + Send;
}

/// A request for [`Service::query`].
pub(crate) trait Query: Texts + Clone + Send + 'static {
    const OPERATION: Operation;
    type Response: Send + 'static;

    /// The subtree that it reads, if it can name one.
    fn scope_mut(&mut self) -> Option<&mut String> {
        None
    }

    /// Whether the response is a page of a list, and has no items.
    fn is_empty_page(_: &Self::Response) -> bool {
        false
    }

    fn answer(
        self,
        service: &Service,
        caller: &Caller,
    ) -> impl Future<Output = Result<Self::Response, Failure>> + Send;
}

quorate_proto::operations!();

impl Operation {
    /// Whether it changes nothing, so that its panic fails only the call.
    pub(crate) fn only_reads(self) -> bool {
        self.is_query()
            || matches!(self, Self::Watch | Self::PreparePlan | Self::CreateBackup | Self::ExportState)
    }
}
