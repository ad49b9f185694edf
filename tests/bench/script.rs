//! The arithmetic and the verdicts of `scripts/bench.sh`, with a stub in place of the program.

use std::fs;
use std::process::Command;

use super::Directory;

struct Run {
    code: Option<i32>,
    table: String,
    /// The arguments of each call of the stub.
    calls: Vec<String>,
}

/// Runs the script; the stub reports `rates` in order.
fn run(words: &str, rates: &str) -> Run {
    let directory = Directory::new();
    let calls = directory.0.join("calls");
    let output = Command::new("scripts/bench.sh")
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .args(["--program", "tests/bench/stub.sh"])
        .args(words.split_whitespace())
        .env("CALLS", &calls)
        .env("RATES", rates)
        .output()
        .expect("it runs");
    eprint!("{}", String::from_utf8_lossy(&output.stderr));
    let calls = fs::read_to_string(calls).unwrap_or_default().lines().map(str::to_owned).collect();
    Run { code: output.status.code(), table: String::from_utf8_lossy(&output.stdout).into_owned(), calls }
}

#[test]
fn builds_alternate_and_the_median_ratio_is_judged() {
    let run = run("--against /bin/true --rows unary --pairs 3", "1000 950 1000 2000 3000 3600");
    assert_eq!(run.code, Some(0));
    assert!(run.table.contains("| 2,000/s | 1,000/s | 0.950× | 0.50× to 1.20× | met |"), "{}", run.table);
    let baseline = run.calls.iter().map(|call| call.contains("--node-program /bin/true"));
    assert!(baseline.eq([true, false, false, true, true, false]), "{:?}", run.calls);
    assert!(run.calls.iter().all(|call| call.contains("--realistic")), "{:?}", run.calls);
}

#[test]
fn one_slow_row_fails_the_comparison() {
    let run = run("--against /bin/true --rows batch,read --pairs 1", "10000 9499 1000 1000");
    assert_eq!(run.code, Some(3));
    assert!(run.table.contains("**missed**") && run.table.contains("| met |"), "{}", run.table);
}

#[test]
fn a_failed_run_is_an_error_and_no_verdict() {
    let run = run("--against /bin/true --rows read --pairs 1", "1000");
    assert_eq!((run.code, &*run.table), (Some(1), ""));
}

#[test]
fn a_row_without_its_peer_has_no_verdict_and_a_ratio_of_own_runs_has_one() {
    let run = run("--no-peers --rows stream,scopes --pairs 1", "5000 1000 699");
    assert_eq!(run.code, Some(0));
    assert!(run.table.contains("| Redis: not measured | – | at least 2.5× | – |"), "{}", run.table);
    assert!(run.table.contains("| 0.699× | at least 0.7× | **missed** |"), "{}", run.table);
    assert!(run.calls[0].contains("--realistic"), "{:?}", run.calls);
}

#[test]
fn bad_options_are_refused_before_anything_runs() {
    for words in ["--rows stream,nothing", "--against /bin/true --rows memory", "--pairs 0", "--seconds 1s"] {
        let run = run(words, "");
        assert_eq!((run.code, run.calls.len()), (Some(2), 0), "{words}");
    }
}

#[test]
fn without_tigerbeetle_its_rate_is_not_estimated() {
    let run = run("--no-peers --stand-in /bin/true --rows labels", "1000");
    assert_eq!((run.code, run.calls.len()), (Some(0), 1));
    assert!(run.table.contains("| TigerBeetle: not measured | – | at least 1× | – |"), "{}", run.table);
}

#[test]
fn less_latency_passes_a_comparison_and_more_memory_fails_it() {
    let reports = [200, 100, 200, 212]
        .map(|figure| format!(r#"1,"read_p99_under_load_ms":{figure},"memory_per_live_hold_b":{figure}"#));
    let Run { code, table, .. } =
        run("--against /bin/true --rows read-under-load,hold-memory --pairs 1", &reports.join(" "));
    assert_eq!(code, Some(3));
    assert!(table.contains("| 200 ms | 100 ms | 0.500× | 0.50× to 0.50× | met |"), "{table}");
    assert!(table.contains("| 200 B | 212 B | 1.060× | 1.06× to 1.06× | **missed** |"), "{table}");
}

#[test]
fn reads_and_memory_of_a_lifecycle_are_judged_and_failed_reads_miss_the_target() {
    let writes = r#"9000,"lifecycles_per_second":3000,"memory_per_live_hold_b":251"#;
    let reads = r#""read_p99_load_against_idle":10,"read_p99_under_load_ms":20,"read_p99_idle_ms":2"#;
    let table = run("--no-peers --rows lifecycle", &format!("{writes},{reads}")).table;
    assert!(table.contains("| 20 ms against 2 ms | – | 10.000× | at most 10× | met |"), "{table}");
    assert!(table.contains("| 251 B | – | – | at most 250 B | **missed** |"), "{table}");
    let table = run("--no-peers --rows lifecycle", writes).table;
    assert!(table.contains("| reads failed | – | – | at most 10× | **missed** |"), "{table}");
}

#[test]
fn one_pair_of_gateway_runs_compares_both_cpu_time_and_bytes() {
    let reports = [(100, 800), (160, 400)]
        .map(|(cpu, bytes)| {
            format!(r#"1,"node_cpu_per_operation_us":{cpu},"stored_per_operation_b":{bytes}"#)
        })
        .join(" ");
    let Run { code, table, calls } = run("--against /bin/true --rows gateway --pairs 1", &reports);
    assert_eq!((code, calls.len()), (Some(3), 2));
    assert!(table.contains("| 100 µs | 160 µs | 1.600× | 1.60× to 1.60× | **missed** |"), "{table}");
    assert!(table.contains("| 800 B | 400 B | 0.500× | 0.50× to 0.50× | met |"), "{table}");
    let table = run("--rows users --pairs 1", &reports).table;
    assert!(table.contains("| 160 µs against 100 µs | – | 1.600× | at most 1.5× | **missed** |"), "{table}");
}
