//! A bounded map by uid, which forgets its oldest entries.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard};

/// At least so many entries are kept.
const GENERATION: usize = 8_192;

/// The newer generation is first.
pub(crate) struct RecentMap<T>(Mutex<[HashMap<String, T>; 2]>);

impl<T> Default for RecentMap<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T: Clone> RecentMap<T> {
    fn generations(&self) -> MutexGuard<'_, [HashMap<String, T>; 2]> {
        self.0.lock().expect("nothing panics while it holds the map")
    }

    /// An earlier value stays.
    pub(crate) fn insert(&self, uid: &str, value: T) {
        let mut generations = self.generations();
        if generations[0].len() >= GENERATION {
            generations.swap(0, 1);
            generations[0].clear();
        }
        generations[0].entry(uid.to_owned()).or_insert(value);
    }

    pub(crate) fn get(&self, uid: &str) -> Option<T> {
        self.generations().iter().find_map(|map| map.get(uid).cloned())
    }
}
