//! The events of jobs since the last write. They are appended, and sorted once: nearly every job is new, and a tree of
//! their names would cost a cache miss on each level.

use std::ops::Range;

use quorate_ledger::Revision;

use super::{Run, job_prefix};
use crate::projection::views::ViewBatch;

#[derive(Debug, Default)]
pub(super) struct Jobs {
    names: Vec<u8>,
    events: Vec<(Range<usize>, Revision)>,
}

impl Jobs {
    /// Notes an event of a hold for its job, if it has one.
    pub(super) fn push(&mut self, job: &[u8], revision: Revision) {
        if !job.is_empty() {
            self.events.push((self.names.len()..self.names.len() + job.len(), revision));
            self.names.extend_from_slice(job);
        }
    }

    /// At most so many records will be written.
    pub(super) fn len(&self) -> usize {
        self.events.len()
    }

    pub(super) fn write(&self, batch: &mut ViewBatch<'_>) {
        self.each_run(|job, run| run.write_under(&job_prefix(job), batch));
    }

    /// In the order of the names, which the memtable takes fastest.
    fn each_run(&self, mut visit: impl FnMut(&[u8], &Run)) {
        let name = |event: usize| &self.names[self.events[event].0.clone()];
        let shared = |event| name(0).iter().zip(name(event)).take_while(|(a, b)| a == b).count();
        let common = (0..self.len()).map(shared).min().unwrap_or(0);
        // Abbreviated keys: eight bytes after the common prefix decide most comparisons.
        let abbreviated = |event| {
            let rest = &name(event)[common..];
            u64::from_be_bytes(std::array::from_fn(|at| rest.get(at).copied().unwrap_or(0)))
        };
        let mut order: Vec<_> = (0..self.len()).map(|event| (abbreviated(event), event)).collect();
        order.sort_unstable_by_key(|(key, _)| *key);
        for tied in order.chunk_by_mut(|a, b| a.0 == b.0) {
            tied.sort_unstable_by_key(|&(_, event)| (name(event), event));
            for job in tied.chunk_by(|a, b| name(a.1) == name(b.1)) {
                let mut run = Run::default();
                job.iter().for_each(|&(_, event)| run.push(self.events[event].1));
                visit(name(job[0].1), &run);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_job_gets_one_run_also_when_names_differ_late_or_only_in_length() {
        let mut jobs = Jobs::default();
        let names = ["j-12345678b", "j-12345678a", "", "j", "j-12345678b", "j-12345678", "j"];
        names.iter().zip(1..).for_each(|(name, revision)| jobs.push(name.as_bytes(), revision));
        let mut runs = Vec::new();
        jobs.each_run(|job, run| runs.push(format!("{} {} {:?}", job.escape_ascii(), run.first, run.steps)));
        assert_eq!(runs, ["j 4 [3]", "j-12345678 6 []", "j-12345678a 2 []", "j-12345678b 1 [4]"]);
    }
}
