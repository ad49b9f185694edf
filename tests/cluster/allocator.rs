//! The allocator settings that are linked into the program.

use std::process::Command;

/// jemalloc's report at the end of a run with these options in the environment.
fn report(options: &str) -> String {
    let output = Command::new(env!("CARGO_BIN_EXE_quorate"))
        .arg("--version")
        .env("MALLOC_CONF", options)
        .output()
        .expect("run the program");
    String::from_utf8_lossy(&output.stderr).into_owned()
}

#[track_caller]
fn assert_settings(report: &str, settings: &[&str]) {
    for setting in settings {
        assert!(report.contains(&format!("opt.{setting}")), "{setting} is not in {report}");
    }
}

#[test]
fn the_program_carries_its_allocator_settings() {
    let settings = [
        "narenas: 2\n",
        "dirty_decay_ms: 4000 ",
        "muzzy_decay_ms: 0 ",
        "thp: \"never\"",
        "background_thread: true",
    ];
    assert_settings(&report("stats_print:true"), &settings);
}

#[test]
fn the_environment_overrides_one_setting_and_keeps_the_others() {
    assert_settings(&report("stats_print:true,narenas:5"), &["narenas: 5\n", "dirty_decay_ms: 4000 "]);
}
