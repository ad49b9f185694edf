//! Reads the records of an export in JSON.
//!
//! A key may stand in an object only once. Of two equal keys some readers take the first and some the last, so that one
//! text would say different things to them.

use quorate_proto::v1;
use std::collections::BTreeSet;
use std::fmt;

use serde::de::{Error, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};

/// A record from any form of its JSON.
pub fn record(json: &[u8]) -> Result<v1::ExportRecord, serde_json::Error> {
    serde_json::from_slice::<Unambiguous>(json)?;
    serde_json::from_slice(json)
}

/// Any value, of which nothing is kept.
struct Unambiguous;

impl<'de> Deserialize<'de> for Unambiguous {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Self)
    }
}

impl<'de> Visitor<'de> for Unambiguous {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    fn visit_bool<E: Error>(self, _: bool) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_i64<E: Error>(self, _: i64) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_u64<E: Error>(self, _: u64) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_f64<E: Error>(self, _: f64) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_str<E: Error>(self, _: &str) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_unit<E: Error>(self) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Self, A::Error> {
        while items.next_element::<Self>()?.is_some() {}
        Ok(self)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Self, A::Error> {
        let mut keys = BTreeSet::new();
        while let Some((key, Self)) = entries.next_entry::<String, Self>()? {
            if keys.contains(&key) {
                return Err(A::Error::custom(format!("the key {key:?} stands there twice")));
            }
            keys.insert(key);
        }
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(json: &[u8]) -> Result<(), serde_json::Error> {
        serde_json::from_slice::<Unambiguous>(json).map(drop)
    }

    #[test]
    fn a_label_that_is_said_twice_is_refused() {
        let line = |labels| format!(r#"{{"event":{{"scope_created":{{"labels":{{{labels}}}}}}}}}"#);
        record(line(r#""a":"1","b":"2""#).as_bytes()).expect("a record");
        let problem = record(line(r#""a":"1","a":"2""#).as_bytes()).expect_err("readers would differ");
        assert!(problem.to_string().contains("twice"), "{problem}");
    }

    #[test]
    fn a_key_stands_once_in_its_object_however_deep_that_lies() {
        let once = r#"{"a":{"a":[null,true,-1,2,0.5,"a",{"a":1,"b":1}]},"b":{"a":1}}"#;
        check(once.as_bytes()).expect("each key stands there once");
        for twice in [r#"{"a":1,"b":2,"a":1}"#, r#"[{"x":[{"a":1,"\u0061":2}]}]"#] {
            let problem = check(twice.as_bytes()).expect_err("two are the same").to_string();
            assert!(problem.contains(r#"the key "a" stands there twice"#), "{problem}");
        }
    }
}
