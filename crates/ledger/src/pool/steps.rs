//! A step function of time, with searches in logarithmic time: an AVL tree of its jumps, in which each subtree knows the
//! highest and the lowest value that it reaches.

use std::cmp::Ordering;

use crate::LogTime;

/// It is 0 before its first jump.
#[derive(Debug, Clone, Default)]
pub(crate) struct Steps(Option<Box<Node>>);

#[derive(Debug, Clone)]
struct Node {
    time: LogTime,
    jump: i128,
    before: Steps,
    after: Steps,
    height: u8,
    /// The sum of the subtree's jumps, and the extremes of its prefix sums.
    sum: i128,
    highest: i128,
    lowest: i128,
}

impl Steps {
    /// Adds an amount from a time on.
    pub(crate) fn add(&mut self, time: LogTime, jump: i128) {
        if jump == 0 {
            return;
        }
        let Some(mut node) = self.0.take() else {
            let (before, after) = Default::default();
            let (sum, highest, lowest) = (jump, jump, jump);
            self.0 = Some(Box::new(Node { time, jump, before, after, height: 1, sum, highest, lowest }));
            return;
        };
        match time.cmp(&node.time) {
            Ordering::Less => node.before.add(time, jump),
            Ordering::Greater => node.after.add(time, jump),
            Ordering::Equal => node.jump += jump,
        }
        if node.jump == 0 {
            match node.after.pop_first() {
                Some(next) => (node.time, node.jump) = next,
                None => return *self = node.before,
            }
        }
        self.0 = Some(node.balanced());
    }

    fn pop_first(&mut self) -> Option<(LogTime, i128)> {
        let mut node = self.0.take()?;
        let Some(first) = node.before.pop_first() else {
            *self = node.after;
            return Some((node.time, node.jump));
        };
        self.0 = Some(node.balanced());
        Some(first)
    }

    /// The value at a time.
    pub(crate) fn at(&self, time: LogTime) -> i128 {
        let (mut value, mut steps) = (0, self);
        while let Some(node) = &steps.0 {
            if time < node.time {
                steps = &node.before;
            } else {
                value += node.before.sum() + node.jump;
                steps = &node.after;
            }
        }
        value
    }

    /// The first time from one on at which the value exceeds a bound.
    pub(crate) fn first_above(&self, from: LogTime, bound: i128) -> Option<LogTime> {
        self.first(from, &|value| value > bound)
    }

    /// The first time from one on at which the value is within a bound.
    pub(crate) fn first_within(&self, from: LogTime, bound: i128) -> Option<LogTime> {
        self.first(from, &|value| value <= bound)
    }

    /// `wanted` is monotonic, so a subtree has such a value only if one of its extremes is one.
    fn first(&self, from: LogTime, wanted: &impl Fn(i128) -> bool) -> Option<LogTime> {
        if wanted(self.at(from)) { Some(from) } else { self.first_after(from, 0, wanted) }
    }

    fn first_after(&self, from: LogTime, base: i128, wanted: &impl Fn(i128) -> bool) -> Option<LogTime> {
        let node =
            self.0.as_ref().filter(|node| wanted(base + node.highest) || wanted(base + node.lowest))?;
        let value = base + node.before.sum() + node.jump;
        let up_to_here =
            || node.before.first_after(from, base, wanted).or(wanted(value).then_some(node.time));
        (node.time > from).then(up_to_here).flatten().or_else(|| node.after.first_after(from, value, wanted))
    }

    fn sum(&self) -> i128 {
        self.0.as_ref().map_or(0, |node| node.sum)
    }

    fn height(&self) -> u8 {
        self.0.as_ref().map_or(0, |node| node.height)
    }
}

impl Node {
    fn summed(mut self: Box<Self>) -> Box<Self> {
        let value = self.before.sum() + self.jump;
        (self.highest, self.lowest) = (value, value);
        for (base, child) in [(0, &self.before), (value, &self.after)] {
            if let Some(child) = &child.0 {
                self.highest = self.highest.max(base + child.highest);
                self.lowest = self.lowest.min(base + child.lowest);
            }
        }
        self.sum = value + self.after.sum();
        self.height = 1 + self.before.height().max(self.after.height());
        self
    }

    fn side(&mut self, is_after: bool) -> &mut Steps {
        if is_after { &mut self.after } else { &mut self.before }
    }

    /// Makes the child on one side the root.
    fn rotated(mut self: Box<Self>, side: bool) -> Box<Self> {
        let mut child = self.side(side).0.take().expect("the higher side has a node");
        *self.side(side) = std::mem::take(child.side(!side));
        child.side(!side).0 = Some(self.summed());
        child.summed()
    }

    fn balanced(mut self: Box<Self>) -> Box<Self> {
        if self.before.height().abs_diff(self.after.height()) < 2 {
            return self.summed();
        }
        let side = self.after.height() > self.before.height();
        let mut child = self.side(side).0.take().expect("the higher side has a node");
        if child.side(!side).height() > child.side(side).height() {
            child = child.rotated(!side);
        }
        self.side(side).0 = Some(child);
        self.rotated(side)
    }
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng};

    use super::*;

    #[test]
    fn it_answers_as_an_array_does() {
        let mut rng = rand::rngs::StdRng::seed_from_u64(1);
        let (mut steps, mut values) = (Steps::default(), [0i128; 64]);
        for _ in 0..5_000 {
            let (time, jump) = (rng.random_range(0..64usize), rng.random_range(-1..=1));
            steps.add(time as u64, jump);
            values[time..].iter_mut().for_each(|value| *value += jump);
            let from = rng.random_range(0..64usize);
            let bound = values[rng.random_range(0..64usize)];
            let first =
                |wanted: &dyn Fn(i128) -> bool| (from..64).find(|at| wanted(values[*at])).map(|at| at as u64);
            assert_eq!(steps.at(from as u64), values[from]);
            assert_eq!(steps.first_above(from as u64, bound), first(&|value| value > bound));
            assert_eq!(steps.first_within(from as u64, bound), first(&|value| value <= bound));
        }
    }

    #[test]
    fn it_stays_shallow_and_ends_empty() {
        let mut steps = Steps::default();
        (0..10_000).for_each(|time| steps.add(time, 1));
        assert!(steps.height() <= 19);
        (0..10_000).for_each(|time| steps.add(time, -1));
        assert!(steps.0.is_none());
    }
}
