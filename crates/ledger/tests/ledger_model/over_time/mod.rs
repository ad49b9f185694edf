//! Periods, rates, prices and bookings under random commands. The oracles follow docs/reference/time.md,
//! docs/reference/cost.md and docs/reference/bookings.md, take every step of time, and share no code with the ledger.
//!
//! | file | subject |
//! |---|---|
//! | `run` | the ledger under test |
//! | `periods` | periods and rates |
//! | `prices/` | prices, accrual, refunds, and commits that close or force |
//! | `credits` | credits, a cap and actual use |
//! | `leases` | leases under periods, prices and locks |
//! | `bookings/` | bookings beside holds and changing limits |
//! | `invariants` | all of it across reloads, rollbacks and replays |

mod bookings;
mod credits;
mod invariants;
mod leases;
mod periods;
mod prices;
pub mod run;
