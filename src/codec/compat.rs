//! Public paths of items that live in other modules.

pub mod merkle {
    pub use crate::proof::merkle::*;
}

pub mod note {
    pub use crate::proof::signed_note::*;
}

pub use crate::client::tell;
