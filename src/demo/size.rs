//! The size of the demo's ledger. Benchmarks raise it to get an aged ledger.

#[derive(Debug, Clone, Copy)]
pub struct Size {
    /// Of history.
    pub days: u64,
    /// Of the gateway, besides its applications.
    pub users: u64,
}

impl Size {
    pub fn of_environment() -> Result<Self, String> {
        let number = |name: &str, default: u64, most: u64| {
            let Some(text) = std::env::var_os(name) else { return Ok(default) };
            let number = text.to_str().and_then(|text| text.parse().ok()).filter(|number| *number <= most);
            number.ok_or_else(|| format!("{name} is {}; use a number from 0 to {most}", text.display()))
        };
        Ok(Self {
            days: number("QUORATE_DEMO_DAYS", 28, 365)?,
            users: number("QUORATE_DEMO_USERS", 0, 10_000)?,
        })
    }
}
