//! The arguments that name a hold or a quota.

use clap::Args;

#[derive(Debug, Args)]
pub(crate) struct HoldName {
    /// The number that the reservation was given
    #[arg(required = true)]
    hold: Option<u64>,
    /// In place of the number: the --key with which it was reserved
    #[arg(long, value_name = "TEXT", value_parser = super::key::parse)]
    hold_key: Option<String>,
    /// In place of the number: the --name with which it was reserved, by any principal
    #[arg(long = "name", value_name = "TEXT", value_parser = super::key::parse, requires = "hold_scope",
        conflicts_with = "hold_key")]
    hold_name: Option<String>,
    /// With --name: the scope of the hold
    #[arg(long = "scope", value_name = "SCOPE", requires = "hold_name")]
    hold_scope: Option<String>,
}

impl HoldName {
    /// The fields `hold_id`, `hold_key`, `hold_scope` and `hold_name`, and the hold in words.
    pub(crate) fn parts(self) -> (u64, [String; 3], String) {
        let id = self.hold.unwrap_or_default();
        let texts = [self.hold_key, self.hold_scope, self.hold_name].map(Option::unwrap_or_default);
        let words = match texts.each_ref().map(String::as_str) {
            ["", _, ""] => id.to_string(),
            ["", scope, name] => format!("\"{name}\" of {scope}"),
            [key, ..] => format!("with the key \"{key}\""),
        };
        (id, texts, words)
    }
}

#[derive(Debug, Args)]
pub(crate) struct QuotaName {
    /// Such as acme/ml
    pub(crate) scope: String,
    /// Such as memory_gb
    pub(crate) resource: String,
}
