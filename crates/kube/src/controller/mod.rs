//! Makes the committed holds of each object add up to what the stored object takes. It never refuses an object.
//!
//! | file | subject |
//! |---|---|
//! | `informer`, `work_queue` | from watch events to the objects whose holds may have to change |
//! | `desired`, `sync` | the amounts that an object should hold; changing its holds to match |
//! | `pending`, `confirm` | this replica's unconfirmed admissions; committing and renewing them |
//! | `inventory`, `reconcile` | the full comparison |
//! | `renewal`, `standby_review` | holds that outlive a max-run; standbys that are no longer needed |

pub(crate) mod confirm;
pub(crate) mod desired;
pub(crate) mod informer;
mod inventory;
pub(crate) mod pending;
pub(crate) mod reconcile;
pub(crate) mod renewal;
pub(crate) mod standby_review;
pub(crate) mod sync;
#[cfg(test)]
mod tests;
pub(crate) mod work_queue;

use std::sync::Arc;

use tokio::task::JoinSet;

use self::confirm::Confirmer;
use self::informer::Informer;
use self::reconcile::Reconciler;
use self::renewal::Renewer;
use self::standby_review::StandbyReview;
use self::sync::Syncer;
use crate::model::kind::Kind;

/// The controller's tasks.
pub(crate) struct Controller {
    pub kinds: Vec<Kind>,
    pub informer: Arc<Informer>,
    pub syncer: Arc<Syncer>,
    pub reconciler: Arc<Reconciler>,
    pub confirmer: Arc<Confirmer>,
    pub standby_review: Arc<StandbyReview>,
    pub renewer: Arc<Renewer>,
}

impl Controller {
    /// None of the tasks ends.
    pub(crate) fn start(&self, tasks: &mut JoinSet<()>) {
        for kind in &self.kinds {
            tasks.spawn(Arc::clone(&self.informer).run(kind.clone()));
        }
        tasks.spawn(Arc::clone(&self.informer).keep_time());
        tasks.spawn(Arc::clone(&self.syncer).run());
        tasks.spawn(Arc::clone(&self.reconciler).run());
        tasks.spawn(Arc::clone(&self.reconciler).keep_catalog_current());
        tasks.spawn(Arc::clone(&self.confirmer).keep_committing());
        tasks.spawn(Arc::clone(&self.confirmer).keep_renewing());
        tasks.spawn(Arc::clone(&self.standby_review).run());
        tasks.spawn(Arc::clone(&self.renewer).run());
        tasks.spawn(Arc::clone(&self.syncer.nodes).run());
    }
}
