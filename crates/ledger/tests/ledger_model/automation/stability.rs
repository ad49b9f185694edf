//! Autoscaling does not oscillate.

use quorate_proto::v1;

use super::run::{Run, reserve};
use super::scaling::Settings;
use crate::over_time::run::{GPUS, HOUR, MINUTE};
use crate::tally::Tally;

struct Load {
    run: Run,
    settings: Settings,
    hold: Option<u64>,
    /// Each limit that the quota has had.
    limits: Vec<u64>,
}

impl Load {
    fn new(seed: u64) -> Self {
        let mut run = Run::new(seed, v1::ChildPolicy::Unchecked);
        let settings = Settings::random(&mut run);
        let limit = run.between(settings.min, settings.max);
        run.must(settings.command("a", limit));
        Self { run, settings, hold: None, limits: vec![limit] }
    }

    /// Takes so much for so long, with an entry at each deadline.
    fn take(&mut self, amount: u64, for_ms: u64, mode: v1::Mode) {
        if let Some(hold_id) = self.hold {
            self.run.must(message!(Release ReleaseRequest { hold_id }));
        }
        self.hold = (amount > 0).then(|| self.run.must(reserve("a", amount, mode)));
        let end = self.run.now + for_ms;
        while let Some(due) = self.run.state.next_deadline().filter(|due| *due <= end) {
            assert!(due > self.run.now, "a deadline was left behind");
            self.run.now = due;
            self.run.tick();
            self.limits.extend(self.run.limit("a", GPUS));
        }
        self.limits.dedup();
        self.run.now = end;
    }
}

#[test]
fn under_steady_load_a_limit_moves_one_way_and_comes_to_rest() {
    let mut tally = Tally::default();
    for seed in 0..120 {
        let mut load = Load::new(seed);
        let taken = seed % 40;
        load.take(taken, 24 * HOUR, v1::Mode::Force);
        let Load { run, settings, limits, .. } = &mut load;
        let last = limits[limits.len() - 1];
        assert!(limits.is_sorted() || limits.iter().rev().is_sorted(), "{limits:?} with {settings:?}");
        assert_eq!((settings.direction(taken, last), run.state.next_deadline()), (None, None), "{limits:?}");
        tally.count(format!("{:?}", last.cmp(&limits[0])));
        run.restart();
    }
    tally.assert_reached(&["Less", "Greater"]);
}

#[test]
fn a_square_wave_reverses_a_cut_at_most_twice() {
    const MINUTES: [u64; 9] = [1, 3, 5, 8, 15, 60, 12 * 60, 2 * 24 * 60, 14 * 24 * 60];
    let mut tally = Tally::default();
    let waves = MINUTES.into_iter().flat_map(|peak| MINUTES.map(|lull| (peak * MINUTE, lull * MINUTE)));
    for (seed, (peak_ms, lull_ms)) in (0..).zip(waves) {
        let mut load = Load::new(seed);
        let (low, high) = (load.run.between(0, 3), load.run.between(20, 50));
        let mode = load.run.pick(&[v1::Mode::Force, v1::Mode::Partial]);
        // A short first lull teaches too short a window.
        load.take(low, lull_ms / 4, mode);
        for _ in 0..16 {
            load.take(high, peak_ms, mode);
            load.take(low, lull_ms, mode);
        }
        let limits = &load.limits;
        let reversals = limits.windows(3).filter(|three| three[0] > three[1] && three[1] < three[2]).count();
        assert!(reversals <= 2, "{limits:?} with {:?}", load.settings);
        if mode == v1::Mode::Force && peak_ms >= 12 * HOUR {
            assert_eq!(load.settings.direction(high, limits[limits.len() - 1]), None, "it suits the peaks");
        }
        tally.count(if reversals == 2 { "twice" } else { "less often" });
        load.run.restart();
    }
    tally.assert_reached(&["twice", "less often"]);
}
