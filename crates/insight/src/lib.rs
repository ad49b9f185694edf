//! Advice from a series of values. It uses floats, and never decides a command.
//!
//! | file | subject |
//! |---|---|
//! | `series`, `statistics` | samples, and values at even steps; medians and quantiles |
//! | `forecast`, `methods` | the back-test and the intervals; what it chooses from |
//! | `anomalies` | samples that are unlike their past |
//! | `trend`, `budget` | the slope of daily means; when a budget runs out, and what its periods need |
//! | `table/` | samples from a CSV file |

pub(crate) mod anomalies;
pub(crate) mod budget;
pub(crate) mod forecast;
mod methods;
pub(crate) mod series;
pub(crate) mod statistics;
pub(crate) mod table;
#[cfg(test)]
mod tests;
pub(crate) mod trend;
