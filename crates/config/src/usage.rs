//! The sections `[usage]` and `[costs]`: how much detail the projections keep.

use serde::Deserialize;

const HOUR_MS: u64 = 3_600_000;
const DAY_MS: u64 = 24 * HOUR_MS;

/// The retention of the usage projection, in milliseconds of log time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct UsageSettings {
    /// Of usage by the minute.
    pub minutes_max_age_ms: u64,
    /// Of usage by the hour, which insight rests on.
    pub hours_max_age_ms: u64,
    /// Of usage by the day; 0 keeps it for ever.
    pub days_max_age_ms: u64,
}

impl Default for UsageSettings {
    fn default() -> Self {
        Self { minutes_max_age_ms: 2 * DAY_MS, hours_max_age_ms: 90 * DAY_MS, days_max_age_ms: 0 }
    }
}

impl UsageSettings {
    /// Keys with what is wrong about them.
    pub(super) fn problems(self) -> Vec<(String, String)> {
        let mut problems = Vec::new();
        let mut check = |name: &str, age: u64, least: u64, most: u64| {
            if !(least..=most).contains(&age) {
                let problem = format!("is {age}; use a number of milliseconds from {least} to {most}");
                problems.push((format!("usage.{name}_max_age_ms"), problem));
            }
        };
        check("minutes", self.minutes_max_age_ms, HOUR_MS, 90 * DAY_MS);
        check("hours", self.hours_max_age_ms, DAY_MS, 732 * DAY_MS);
        if self.days_max_age_ms > 0 {
            check("days", self.days_max_age_ms, DAY_MS, 36_600 * DAY_MS);
        }
        problems
    }
}

/// The section `[costs]`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct CostSettings {
    /// Labels that reports keep permanently, however many values they have.
    pub keep_labels: Vec<String>,
    /// Labels that reports keep only as long as the sums by the minute.
    pub drop_labels: Vec<String>,
}

impl CostSettings {
    pub(super) fn problems(&self) -> Vec<(String, String)> {
        let mut problems = Vec::new();
        for (setting, keys) in
            [("costs.keep_labels", &self.keep_labels), ("costs.drop_labels", &self.drop_labels)]
        {
            for key in
                keys.iter().filter(|key| key.is_empty() || key.trim() != *key || key.starts_with("label:"))
            {
                problems.push((
                    setting.to_owned(),
                    format!("has {key:?}; write the key of a label, like \"uid\""),
                ));
            }
        }
        for key in self.keep_labels.iter().filter(|key| self.drop_labels.contains(key)) {
            let problem = format!("has {key:?}, which costs.drop_labels has too; remove it from one of them");
            problems.push(("costs.keep_labels".to_owned(), problem));
        }
        problems
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_age_out_of_range_is_named_and_only_days_are_kept_for_ever() {
        let text = "minutes_max_age_ms = 0\nhours_max_age_ms = 90\ndays_max_age_ms = 0";
        let problems = toml::from_str::<UsageSettings>(text).unwrap().problems();
        let keys: Vec<_> = problems.into_iter().map(|(key, _)| key).collect();
        assert_eq!(keys, ["usage.minutes_max_age_ms", "usage.hours_max_age_ms"]);
        assert!(UsageSettings::default().problems().is_empty());
    }
}
