//! Resources, scopes and their quotas, templates and loans.

mod autoscale;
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
mod sharing;
mod template;
mod timing;
mod transfer;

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
