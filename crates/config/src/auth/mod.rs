//! The proofs of identity that a node checks at its edge. What a principal may do is `ledger::access`.
//!
//! | file | subject |
//! |---|---|
//! | `token` | the tokens of API keys, and the header that carries them |
//! | `recovery` | a token for whoever can write to a node's disk |
//! | `oidc` | the tokens of OpenID Connect providers |

pub mod oidc;
pub mod recovery;
pub mod token;
