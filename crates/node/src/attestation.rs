//! Claims that one member signs and any member can verify, since the membership has the public key of each.

use quorate_codec::proof::signed_note::SignedNote;

use super::Node;

/// No checkpoint begins so, and thus neither can pass for the other.
const PREFIX: &str = "claim ";

impl Node {
    /// Signs one line of text.
    pub fn attest(&self, claim: &str) -> String {
        self.prover.signer.sign(&format!("{PREFIX}{} {claim}\n", self.id()))
    }

    /// The claim of a note, if a present member has signed it.
    pub fn attested(&self, note: &str) -> Option<String> {
        let note: SignedNote = note.parse().ok()?;
        let (signer, claim) = note.text().strip_prefix(PREFIX)?.strip_suffix('\n')?.split_once(' ')?;
        let key = self.context.member(signer.parse().ok()?)?.verifier_key.parse().ok()?;
        note.verify(&[key]).is_ok().then(|| claim.to_owned())
    }
}
