//! The client and the command line against nodes that answer from a script, in this process.

mod calls;
mod holds;
mod node;
mod program;
mod versions;
mod watches;
