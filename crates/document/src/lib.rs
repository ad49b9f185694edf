//! Readers of the files that people write, shared by the command line and the server.
//!
//! It takes text and returns values with their positions. It knows nothing of file systems, transports or the state
//! of the ledger. Start with `prices`, which uses all the rest. The tests are those of the command line.
//!
//! | file | subject |
//! |---|---|
//! | `syntax` | text to events with positions |
//! | `tree` | events to trees: aliases, merge keys |
//! | `limits` | size, nesting and alias expansion |
//! | `problem` | an error and its position |
//! | `sheet` | the header and the columns of a CSV of quotas or prices |
//! | `notation` | the decimal mark and the order of dates that a table uses |
//! | `labels` | `KEY=VALUE` |
//! | `literal` | patterns and lists where a value is taken literally |
//! | `prices` | price lists |

#![forbid(unsafe_code)]
#![warn(unreachable_pub, clippy::unwrap_used)]
#![warn(clippy::cast_possible_truncation, clippy::cast_possible_wrap, clippy::cast_sign_loss)]

pub mod labels;
pub mod limits;
pub mod literal;
pub mod notation;
pub mod prices;
pub mod problem;
pub mod sheet;
pub mod syntax;
pub mod tree;
