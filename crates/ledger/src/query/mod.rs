//! Questions of readers. None leaves a change in the state.

pub mod bounds;
mod drift;
mod dry_run;
mod export;
mod holders;
mod pool;
pub mod rollout;
mod standing;
mod start;
mod upgrade;
mod upgrade_money;
pub mod what_if;

pub use self::{drift::*, dry_run::*, export::*, holders::*, pool::*, standing::*, upgrade::*};
