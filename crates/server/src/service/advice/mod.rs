//! Advice, which decides no command.

pub(super) mod findings;
mod insight;
mod standing;
mod what_if;
