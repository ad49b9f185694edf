//! Alternatives, run times and names of holds, and the commands of a pool's operator.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::{Line, Mode, Reserve, check_duration};
use crate::retry::check_key;
use crate::{Malformed, Name, Path};

/// The request's own lines included.
const MAX_ALTERNATIVES: usize = 8;

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct JobRequest {
    /// After the request's own lines.
    pub alternatives: Vec<Arc<[Line]>>,
    pub run_ms: Option<u64>,
    pub acknowledge_within_ms: Option<u64>,
    pub name: Option<Arc<str>>,
}

impl Reserve {
    pub fn with_job(mut self, mut job: JobRequest) -> Result<Self, Malformed> {
        if job == JobRequest::default() {
            return Ok(self);
        }
        for (field, span) in [("run_ms", job.run_ms), ("acknowledge_within_ms", job.acknowledge_within_ms)] {
            span.map_or(Ok(()), |span| check_duration(field, span))?;
        }
        if let Some(name) = &job.name {
            check_key("name", name)?;
            // The name then moves with its hold, and needs the same permissions.
            if self.lines().iter().any(|line| line.scope != self.lines()[0].scope) {
                return Err(Malformed::new("name", "is for a hold whose lines all have one scope"));
            }
        }
        if job.alternatives.len() >= MAX_ALTERNATIVES {
            let problem =
                format!("has {}; at most {} are allowed", job.alternatives.len(), MAX_ALTERNATIVES - 1);
            return Err(Malformed::new("alternatives", problem));
        }
        let scopes = |lines: &[Line]| {
            (lines[0].scope.clone(), lines.iter().map(|line| line.scope.clone()).collect::<BTreeSet<_>>())
        };
        for (position, lines) in job.alternatives.iter_mut().enumerate() {
            let malformed = |problem: &str| Malformed::new(format!("alternatives[{position}]"), problem);
            let checked = Self::new(lines.to_vec()).map_err(|error| malformed(&error.to_string()))?;
            *lines = checked.lines().into();
            if self.mode != Mode::Strict
                || lines.iter().chain(self.lines()).any(|it| it.if_sequence.is_some())
            {
                return Err(malformed(
                    "is for a reservation that is not partial, forced, conditional or an overdraft",
                ));
            }
            // One set of permissions and one place in the queue then serve all.
            if scopes(lines) != scopes(self.lines()) {
                return Err(malformed(
                    "must name the same scopes as the first lines, and begin with the same one",
                ));
            }
        }
        self.job = Some(Box::new(job));
        Ok(self)
    }

    #[inline]
    pub(crate) fn name(&self) -> Option<&Arc<str>> {
        self.job.as_ref()?.name.as_ref()
    }

    /// Its own lines, and those of each alternative.
    pub(crate) fn choices(&self) -> impl Iterator<Item = &[Line]> {
        let others = self.job.iter().flat_map(|job| &job.alternatives);
        std::iter::once(self.lines()).chain(others.map(|lines| &lines[..]))
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HoldChange {
    Priority(i32),
    /// In milliseconds from now.
    RunTime(u64),
    Acknowledge,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reclaim {
    pub scope: Path,
    pub resource: Name,
}
