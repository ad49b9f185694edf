//! Resources, scopes and their quotas, templates and loans.

mod autoscale;
mod catalogue;
mod floors;
mod meter;
mod pacing;
mod path_history;
mod path_index;
mod promise;
mod quota;
mod resource;
mod schema;
mod scope;
mod scopes;
mod sharing;
mod template;
mod timing;
mod transfer;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::{Name, Revision};

pub use self::autoscale::*;
pub use self::floors::*;
pub use self::meter::*;
pub use self::pacing::*;
pub use self::path_history::*;
pub(crate) use self::path_index::*;
pub(crate) use self::promise::*;
pub use self::quota::*;
pub use self::resource::*;
pub use self::schema::*;
pub use self::scope::*;
pub use self::sharing::*;
pub use self::template::*;
pub use self::timing::*;
pub use self::transfer::*;

#[derive(Debug, Clone, Default)]
pub(crate) struct Tree {
    resources: Vec<Resource>,
    /// The last that was registered under each name; it may be deleted.
    resource_ids: BTreeMap<Name, ResourceId>,
    templates: Vec<Arc<Template>>,
    template_ids: BTreeMap<Name, TemplateId>,
    /// By number. A number is never used again: boxed, so that what is gone leaves little behind.
    scopes: Vec<Option<Box<Scope>>>,
    trees: BTreeMap<Box<str>, ScopeId>,
    /// Follows from the scopes.
    paths: PathIndex,
    transfers: BTreeMap<Revision, Transfer>,
    /// Both sides of each transfer; follows from them.
    loans: BTreeSet<(ScopeId, ResourceId, Revision)>,
    /// What is promised directly below a scope: the sum of the first limits on every way down, in
    /// units; follows from the rows of quotas. Nothing is not kept.
    promised: BTreeMap<(ScopeId, ResourceId, PeriodLength), i128>,
    /// `None` is the top.
    path_histories: BTreeMap<Option<ScopeId>, PathHistory>,
}
