//! The programs that `scripts/tools.sh` installs. A test that runs one is ignored, and either slow or named
//! `with_tools_…`, which `scripts/check.sh cluster` runs.

use tokio::process::Command;

pub fn path(name: &str) -> String {
    let folder = std::env::var("QUORATE_TOOLS").ok();
    let program = folder.map(|folder| format!("{folder}/{name}")).filter(|it| std::fs::metadata(it).is_ok());
    program.unwrap_or_else(|| panic!("{name} is missing; run: source scripts/env.sh && scripts/tools.sh"))
}

/// Returns whether the program succeeded, and its output.
pub async fn run(name: &str, arguments: &[String]) -> (bool, String) {
    let mut command = Command::new(path(name));
    command.args(arguments).env_clear().env("PATH", std::env::var_os("PATH").unwrap_or_default());
    let output = command.kill_on_drop(true).output().await.expect("it runs");
    (output.status.success(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}
