//! Public paths of items that live in other modules.

#[doc(hidden)]
pub mod merkle {
    pub use crate::proof::merkle::*;
}

#[doc(hidden)]
pub mod note {
    pub use crate::proof::signed_note::*;
}

pub use crate::client::tell;
