//! Shortens a script that breaks a law.

/// A script up to the step that breaks a law.
pub struct Broken {
    pub steps: Vec<String>,
    /// The law, and the evidence on a second line.
    pub failure: String,
}

impl Broken {
    /// Removes runs of steps, and at last single ones, for as long as the same law breaks.
    pub fn shrink(mut self, replay: impl Fn(&[String]) -> Option<Self>) -> Self {
        let mut width = self.steps.len().div_ceil(4).max(1);
        loop {
            let (before, mut end) = (self.steps.len(), self.steps.len());
            while end > 0 {
                let start = end.saturating_sub(width);
                if let Some(found) = replay(&[&self.steps[..start], &self.steps[end..]].concat())
                    && found.failure.lines().next() == self.failure.lines().next()
                    && found.steps.len() < self.steps.len()
                {
                    self = found;
                }
                end = start.min(self.steps.len());
            }
            if width == 1 && self.steps.len() == before {
                return self;
            }
            width = width.div_ceil(2);
        }
    }
}
