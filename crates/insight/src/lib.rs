//! Advice from a series of values. It uses floats, and never decides a command.
//!
//! Of the workspace it uses only the CSV reader of `quorate-base`. Start with `forecast`.
//!
//! | file | subject |
//! |---|---|
//! | `series`, `statistics` | samples, and values at even steps; medians and quantiles |
//! | `forecast`, `methods` | the back-test and the intervals; what it chooses from |
//! | `anomalies` | samples that are unlike their past |
//! | `trend`, `budget` | the slope of daily means; when a budget runs out, and what its periods need |
//! | `table/` | samples from a CSV file |

#![forbid(unsafe_code)]
#![warn(unreachable_pub, clippy::unwrap_used)]
#![warn(clippy::cast_possible_truncation, clippy::cast_possible_wrap, clippy::cast_sign_loss)]

pub mod anomalies;
pub mod budget;
pub mod forecast;
mod methods;
pub mod series;
pub mod statistics;
pub mod table;
#[cfg(test)]
mod tests;
pub mod trend;
