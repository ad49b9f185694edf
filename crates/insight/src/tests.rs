use super::anomalies;
use super::anomalies::THRESHOLD;
use super::forecast::forecast;
use super::series::{HOUR_MS, Sample, Series};

/// A day's wave between 50 and 150 with noise of up to 5, the same at each call.
fn usual(hour: usize) -> f64 {
    let mixed = (hour as u64 + 1).wrapping_mul(0x9E37_79B9_7F4A_7C15);
    let noise = ((mixed ^ mixed >> 29).wrapping_mul(0xBF58_476D_1CE4_E5B9) >> 40) as f64 / f64::from(1 << 24);
    100.0 + 50.0 * (hour as f64 * std::f64::consts::TAU / 24.0).sin() + 10.0 * (noise - 0.5)
}

fn hourly(hours: usize, value: impl Fn(usize) -> f64) -> Vec<Sample> {
    (0..hours).map(|hour| Sample { time_ms: hour as u64 * HOUR_MS, value: value(hour) }).collect()
}

/// The method, its mean error over 48 hours, and the share of values within their intervals.
fn tried(hours: usize, value: impl Fn(usize) -> f64) -> (String, f64, f64) {
    let made =
        forecast(&Series::resample(&hourly(hours, &value), HOUR_MS, hours), 48).expect("it is long enough");
    assert_eq!(made.points[0].time_ms, hours as u64 * HOUR_MS);
    let outcomes = || (hours..).map(&value).zip(&made.points);
    let error = outcomes().map(|(actual, point)| (actual - point.value).abs()).sum::<f64>() / 48.0;
    let covered = outcomes().filter(|(actual, point)| (point.low..=point.high).contains(actual)).count();
    (made.method.clone(), error, covered as f64 / 48.0)
}

#[test]
fn the_back_test_finds_days_weeks_and_trends() {
    let weekend = |hour: usize| usual(hour) - if hour / 24 % 7 >= 5 { 40.0 } else { 0.0 };
    for ((method, error, covered), expected) in [
        (tried(14 * 24, usual), "daily profile"),
        (tried(33 * 24, weekend), "weekly"),
        (tried(14 * 24, |hour| usual(hour) + hour as f64), "linear trend"),
    ] {
        assert!(method.contains(expected) && error < 4.0 && covered >= 0.8, "{method}: {error}, {covered}");
    }
}

#[test]
fn a_forecast_says_when_its_history_is_short() {
    let of = |hours| forecast(&Series::resample(&hourly(hours, usual), HOUR_MS, hours), 48);
    assert_eq!(of(7), None);
    for hours in 8..100 {
        let made = of(hours).expect("it is long enough");
        assert_eq!(made.warnings[0].contains("daily profile"), hours < 72, "{hours}: {made:?}");
        assert!(
            made.points
                .iter()
                .all(|point| 0.0 <= point.low && point.low <= point.value && point.value <= point.high)
        );
    }
    assert_eq!(of(21 * 24).expect("it is long enough").warnings, [""; 0]);
}

#[test]
fn steps_are_averaged_and_gaps_interpolated() {
    let samples = [(0, 9.0), (10, 1.0), (21, 2.0), (21, 4.0), (50, 9.0)]
        .map(|(time_ms, value)| Sample { time_ms, value });
    assert_eq!(Series::resample(&samples, 10, 5).values, [1.0, 3.0, 5.0, 7.0, 9.0]);
    let halves = hourly(4, |hour| hour as f64);
    assert_eq!(Series::resample(&halves, 2 * HOUR_MS, 5).values, [0.5, 2.5]);
}

#[test]
fn a_spike_and_a_missing_peak_are_anomalies_and_the_usual_is_none() {
    assert_eq!(anomalies::find(&hourly(400, usual), THRESHOLD), []);
    assert_eq!(anomalies::find(&hourly(400, |_| 0.1), THRESHOLD), []);
    let odd = |hour| match hour {
        200 => 300.0,
        340..=344 => 70.0,
        _ => usual(hour),
    };
    let found = anomalies::find(&hourly(400, odd), THRESHOLD);
    let [spike, .., peak] = &found[..] else { panic!("{found:?}") };
    assert_eq!(spike.sample.time_ms, 200 * HOUR_MS);
    assert!(spike.reason.starts_with("the value is 300, above the highest before it (15"), "{spike:?}");
    assert!(
        (340..=344).contains(&(peak.sample.time_ms / HOUR_MS)) && peak.reason.contains("earlier days"),
        "{peak:?}"
    );
}

#[test]
fn the_future_changes_no_anomaly() {
    let samples = hourly(400, |hour| usual(hour) + if hour % 97 == 0 { hour as f64 } else { 0.0 });
    let all = anomalies::find(&samples, THRESHOLD);
    assert!(all.len() >= 3, "{all:?}");
    for end in (0..400).step_by(13) {
        let earlier = all.partition_point(|anomaly| anomaly.sample.time_ms < end as u64 * HOUR_MS);
        assert_eq!(anomalies::find(&samples[..end], THRESHOLD), all[..earlier]);
    }
}
