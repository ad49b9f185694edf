//! Public paths of items that live in other modules.

#[doc(hidden)]
pub mod cluster {}

#[doc(hidden)]
pub mod newcomer {
    pub use crate::node::membership::empty_disk_check::LostData;
    pub use crate::node::membership::empty_disk_check::check;
}

#[doc(hidden)]
pub mod retention {
    pub use crate::node::background::retention::Retention;
}
