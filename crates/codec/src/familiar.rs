//! Placeholders that released signatures name. They hold nothing.

use std::marker::PhantomData;

/// Ignored wherever it is passed.
#[derive(Debug)]
pub struct Familiar<T>(PhantomData<T>);

impl<T> Default for Familiar<T> {
    fn default() -> Self {
        Self(PhantomData)
    }
}

/// Never constructed.
#[derive(Debug)]
pub struct Canonical(());
