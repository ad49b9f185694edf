//! Names one cap of a policy, so that a patch or an exception can change it alone.

use std::fmt;

use super::{Cap, CapSelector, LabelCap, Pacing, PolicyField};
use crate::value::Every;

/// A window and, of a label cap, its selector. Ordered like the caps of a policy.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct CapName {
    selector: Option<CapSelector>,
    window_ms: u64,
}

impl CapName {
    pub fn new(every: Every, selector: Option<CapSelector>) -> Self {
        Self { selector, window_ms: every.mean_ms() }
    }

    pub fn selector(&self) -> Option<&CapSelector> {
        self.selector.as_ref()
    }

    /// The field that replaces all caps of its kind.
    pub fn list(&self) -> PolicyField {
        if self.selector.is_some() { PolicyField::LabelCaps } else { PolicyField::Caps }
    }

    fn names<A>(&self, cap: &Cap<A>, selector: Option<&CapSelector>) -> bool {
        self.window_ms == cap.every.mean_ms() && self.selector() == selector
    }
}

/// As the text of a cap after its amount: `day`, or `month,model=large`.
impl fmt::Display for CapName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", Every::with_mean(self.window_ms))?;
        self.selector.iter().try_for_each(|selector| write!(f, ",{selector}"))
    }
}

impl<A: Copy> Pacing<A> {
    pub fn named_cap(&self, name: &CapName) -> Option<Cap<A>> {
        let plain = self.caps.iter().map(|cap| (*cap, None));
        let labelled = self.label_caps.iter().map(|it| (it.cap, Some(&it.selector)));
        plain.chain(labelled).find(|(cap, selector)| name.names(cap, *selector)).map(|(cap, _)| cap)
    }

    /// Replaces, adds or removes one cap. There may be too many afterwards.
    pub(crate) fn set_cap(&mut self, name: &CapName, cap: Option<Cap<A>>) {
        match name.selector() {
            None => {
                self.caps.retain(|old| !name.names(old, None));
                self.caps.extend(cap);
            }
            Some(selector) => {
                self.label_caps.retain(|old| !name.names(&old.cap, Some(&old.selector)));
                self.label_caps.extend(cap.map(|cap| LabelCap { cap, selector: selector.clone() }));
            }
        }
        self.sort_caps();
    }
}
