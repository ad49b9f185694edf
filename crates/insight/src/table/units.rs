//! Units that change with the size of a value, as dashboards format them.

use std::collections::{BTreeMap, BTreeSet};

const PREFIXES: [(&str, f64); 20] = [
    ("n", 1e-9),
    ("u", 1e-6),
    ("µ", 1e-6),
    ("μ", 1e-6),
    ("m", 1e-3),
    ("", 1.0),
    ("k", 1e3),
    ("K", 1e3),
    ("M", 1e6),
    ("Mil", 1e6),
    ("G", 1e9),
    ("Bil", 1e9),
    ("T", 1e12),
    ("Tri", 1e12),
    ("P", 1e15),
    ("Ki", 1024.0),
    ("Mi", (1_u64 << 20) as f64),
    ("Gi", (1_u64 << 30) as f64),
    ("Ti", (1_u64 << 40) as f64),
    ("Pi", (1_u64 << 50) as f64),
];

/// Without `m`, which may be thousandths or millions.
const MONEY: [(&str, f64); 6] = [("", 1.0), ("k", 1e3), ("K", 1e3), ("M", 1e6), ("B", 1e9), ("T", 1e12)];
const CURRENCIES: [char; 7] = ['$', '€', '£', '¥', '₹', '₩', '₽'];

const SECONDS: [(&str, f64); 6] = [
    ("min", 60.0),
    ("h", 3_600.0),
    ("hour", 3_600.0),
    ("d", 86_400.0),
    ("day", 86_400.0),
    ("week", 604_800.0),
];

/// Each base unit that a unit may be a multiple of, with the factor.
fn readings(unit: &str) -> Vec<(&str, f64)> {
    if let Some(symbol) = unit.matches(CURRENCIES).next() {
        let scale = MONEY.iter().find(|(suffix, _)| *suffix == unit.trim_matches(CURRENCIES));
        return vec![scale.map_or((unit, 1.0), |(_, factor)| (symbol, *factor))];
    }
    let prefixed = PREFIXES.iter().filter_map(|(prefix, factor)| Some((unit.strip_prefix(prefix)?, *factor)));
    let times = SECONDS.iter().filter(|(name, _)| *name == unit.trim_end_matches('s'));
    prefixed.chain(times.map(|(_, seconds)| ("s", *seconds))).collect()
}

/// The smallest of some units, and the size of each in it.
pub(super) struct Conversion<'a> {
    pub unit: &'a str,
    pub factors: BTreeMap<&'a str, f64>,
}

impl<'a> Conversion<'a> {
    /// Fails with the first unit that has no base in common with those before it.
    pub(super) fn of(units: impl Iterator<Item = &'a str>) -> Result<Self, &'a str> {
        let factor = |unit, base: &str| {
            readings(unit).iter().find(|reading| reading.0 == base).map(|reading| reading.1)
        };
        let (mut seen, mut bases) = (BTreeSet::new(), None);
        for unit in units.filter(|unit| seen.insert(*unit)) {
            let common = bases.get_or_insert_with(|| readings(unit));
            common.retain(|(base, _)| factor(unit, base).is_some());
            if common.is_empty() {
                return Err(unit);
            }
        }
        // The longest prefix wins: `GiB` is no thousand million `iB`.
        let base =
            bases.into_iter().flatten().map(|(base, _)| base).min_by_key(|base| base.len()).unwrap_or("");
        let sizes = seen.into_iter().map(|unit| (unit, factor(unit, base).expect("the base is common")));
        let sizes: Vec<_> = sizes.collect();
        let (unit, least) =
            sizes.iter().copied().min_by(|one, other| one.1.total_cmp(&other.1)).unwrap_or(("", 1.0));
        Ok(Self { unit, factors: sizes.into_iter().map(|(unit, size)| (unit, size / least)).collect() })
    }
}
