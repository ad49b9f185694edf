//! Four teams that share 64 GPUs.

use quorate_client::v1;
use quorate_client::v1::batch_command::Command;
use rand::RngExt as _;

use super::{DAY_MS, HOUR_MS, Step, alert, amount};

pub(super) const ROOT: &str = "demo-gpus";
const GPUS: &str = "gpus";

/// Team, name, GPUs, jobs per hour at the peak, and whether they are preemptible.
const JOBS: [(&str, &str, u64, f64, bool); 6] = [
    ("vision", "train", 8, 0.9, false),
    ("vision", "sweep", 4, 2.0, true),
    ("speech", "finetune", 4, 1.0, false),
    ("speech", "transcribe", 2, 1.2, true),
    ("serving", "batch-score", 2, 0.8, true),
    ("notebooks", "notebook", 1, 1.6, false),
];

fn job(team: &str, job: String, gpus: u64, preemptible: bool) -> v1::ReserveRequest {
    let (scope, resource) = (format!("{ROOT}/{team}"), GPUS.to_owned());
    v1::ReserveRequest {
        lines: vec![v1::Line { scope, resource, amount: gpus.to_string(), ..Default::default() }],
        job,
        consumer: format!("{team}-scheduler"),
        preemptible,
        ..Default::default()
    }
}

fn booking(team: &str, purpose: &str, start_ms: u64, hours: u64) -> v1::CreateBookingRequest {
    v1::CreateBookingRequest {
        lines: vec![amount(format!("{ROOT}/{team}"), GPUS, 8)],
        start_ms,
        end_ms: start_ms + hours * HOUR_MS,
        purpose: purpose.to_owned(),
        ..Default::default()
    }
}

pub(super) fn set_up(now_ms: u64) -> Vec<Command> {
    let nightly = v1::CreateBookingRequest {
        repeat: v1::Recurrence::Daily.into(),
        count: 366,
        ..booking("speech", "Nightly evaluation", now_ms.next_multiple_of(DAY_MS) + 21 * HOUR_MS, 3)
    };
    let service = v1::ReserveRequest { commit: true, ..job("serving", "inference-api".to_owned(), 8, false) };
    let full = v1::Alert { resource: GPUS.to_owned(), warning_percent: 90, ..Default::default() };
    let budget = v1::Alert { warning_percent: 75, critical_percent: 95, ..Default::default() };
    vec![
        Command::CreateBooking(nightly),
        Command::Reserve(service),
        alert(ROOT, "nearly-full", v1::AlertKind::Utilization, full),
        alert(ROOT, "monthly-budget", v1::AlertKind::Budget, budget),
    ]
}

/// The hold of a job expires when the job is done. Notebooks do not wait, and so are denied at times.
pub(super) fn jobs(step: &mut Step<'_>) -> Vec<Command> {
    let mut commands = Vec::new();
    for (team, name, gpus, peak_per_hour, preemptible) in JOBS {
        for _ in 0..step.arrivals(peak_per_hour) {
            let name = format!("{name}-{:04x}", step.random.random::<u16>());
            let request = v1::ReserveRequest {
                ttl_ms: Some(step.random.random_range(2 * HOUR_MS..6 * HOUR_MS)),
                labels: [("uid".to_owned(), format!("{:x}-{}", step.now_ms, commands.len()))].into(),
                wait_ms: (team != "notebooks").then_some(3 * HOUR_MS),
                ..job(team, name, gpus, preemptible)
            };
            commands.push(Command::Reserve(request));
        }
    }
    commands
}

/// More than the pool has, so that there is a queue at any time of day.
pub(super) fn backlog(now_ms: u64) -> Vec<Command> {
    let launch = booking("serving", "Product launch", now_ms.next_multiple_of(DAY_MS) + 33 * HOUR_MS, 8);
    let jobs = [
        ("vision", "ablation-1", 16),
        ("speech", "distill", 12),
        ("vision", "ablation-2", 16),
        ("serving", "load-test", 8),
        ("speech", "align", 8),
    ];
    let jobs = jobs.map(|(team, name, gpus)| {
        let request = job(team, name.to_owned(), gpus, true);
        Command::Reserve(v1::ReserveRequest { ttl_ms: Some(2 * HOUR_MS), wait_ms: Some(DAY_MS), ..request })
    });
    jobs.into_iter().chain([Command::CreateBooking(launch)]).collect()
}
