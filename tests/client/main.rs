//! The client and the command line against nodes that answer from a script, in this process.

mod calls;
mod node;
mod program;
mod watches;
