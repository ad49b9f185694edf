//! `insight` on a file, with no node, and on the quotas of a cluster.

use std::fs;

use serde_json::Value;

use crate::harness::{Cluster, Directory, run};

/// Ten days of hours from 2026-01-01, as a German spreadsheet saves them: high by day, and one spike.
fn history() -> String {
    let row = |hour: usize| {
        let value = if hour == 200 {
            900
        } else if hour % 24 >= 8 {
            80
        } else {
            20
        };
        format!("{:02}.01.2026 {:02}:00;{value},5\r\n", 1 + hour / 24, hour % 24)
    };
    "\u{feff}Zeit;Last\r\n".to_owned() + &(0..240).map(row).collect::<String>()
}

#[tokio::test]
async fn a_file_is_forecast_and_its_anomalies_are_found() {
    let directory = Directory::new();
    let file = directory.path().join("usage.csv");
    fs::write(&file, history()).unwrap();
    let answer = async |words: &str| {
        let words: Vec<_> = ["insight"]
            .into_iter()
            .chain(words.split(' '))
            .chain(["--csv", file.to_str().unwrap()])
            .collect();
        run(&directory, &words).await
    };
    let json = async |words| serde_json::from_str::<Value>(&answer(words).await.stdout).unwrap();

    let forecast = json("forecast --horizon 9 --limit 50 --output json").await;
    let [first, .., last] = &forecast["points"].as_array().unwrap()[..] else { panic!("{forecast}") };
    assert_eq!((&first["time"], &first["value"]), (&"2026-01-11T00:00:00Z".into(), &20.5.into()));
    assert_eq!((&last["time"], &last["value"]), (&forecast["reaches_limit"]["likely"], &80.5.into()));
    assert!(last["low"].as_f64().unwrap() <= 80.5 && 80.5 <= last["high"].as_f64().unwrap(), "{last}");
    let shown = answer("forecast").await;
    assert!(
        shown.stdout.contains("back-test") && shown.stderr.contains("too short to learn a weekly"),
        "{shown:?}"
    );

    let found = json("anomalies --output json").await;
    let [spike] = &found["anomalies"].as_array().unwrap()[..] else { panic!("{found}") };
    assert_eq!(spike["time"], "2026-01-09T08:00:00Z");
    assert_eq!(spike["reason"], "the value is 900.5, above the highest before it (80.5)");

    let short = answer("forecast --step 2d").await;
    assert!(
        short.code == Some(1) && short.stderr.contains("usage.csv: the history is too short"),
        "{short:?}"
    );
    assert_eq!(answer("anomalies --threshold 1").await.code, Some(2));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_recommends_plans_that_apply_takes() {
    let (cluster, directory) = (Cluster::of_three().await, Directory::new());
    let address = cluster.nodes[cluster.follower().await].client_address();
    let answer = async |words: &str| {
        let words: Vec<_> = ["--endpoints", address.as_str()].into_iter().chain(words.split(' ')).collect();
        run(&directory, &words).await
    };
    let done = async |words: &str| {
        let finished = answer(words).await;
        assert_eq!(finished.code, Some(0), "{words}: {finished:?}");
        finished.stdout
    };
    let apply = async |name: &str, plan: &str| {
        let file = directory.path().join(name);
        fs::write(&file, plan).unwrap();
        done(&format!("apply -f {}", file.display())).await
    };
    apply(
        "first.yaml",
        "scopes:\n- path: acme\n  quotas:\n  - resource: instances\n    policy: {limit: 8, soft: 6}\n",
    )
    .await;
    done("reserve acme:instances=8").await;

    assert!(done("insight forecast").await.contains("now"));
    assert!(answer("insight forecast acme instances").await.stderr.contains("the history is too short"));
    assert_eq!(done("insight anomalies acme --since 2d").await, "no anomaly\n");
    assert!(answer("insight trends acme").await.stderr.contains("too short for a trend"));
    for wrong in [
        "forecast acme --limit 3",
        "forecast acme --csv x",
        "anomalies --csv x --from 1d",
        "recommend --plan 2",
    ] {
        assert_eq!(answer(&format!("insight {wrong}")).await.code, Some(2), "{wrong}");
    }

    assert!(
        done("insight recommend").await.starts_with("1. raise the limit of instances at acme from 8 to 10")
    );
    let json: Value = serde_json::from_str(&done("insight recommend acme --output json").await).unwrap();
    assert!(apply("raise.json", &json["recommendations"][0]["plan"].to_string()).await.contains("1 change"));
    assert_eq!(done("insight recommend acme").await, "nothing to recommend\n");

    apply("tier.yaml", &done("template recommend acme --plan").await).await;
    assert!(done("template recommend acme").await.contains("keep acme on developer"));
}

#[tokio::test]
async fn several_series_need_a_flag_and_a_bad_file_is_no_internal_error() {
    let directory = Directory::new();
    let rows = (10..30).map(|day| format!("2026-03-{day},compute,$1.5K\n2026-03-{day},storage,$20\n"));
    fs::write(
        directory.path().join("cost.csv"),
        "date,service,cost\n".to_owned() + &rows.collect::<String>(),
    )
    .unwrap();
    let forecast = async |name: &str, flags: &[&str]| {
        let file = directory.path().join(name);
        let words = ["insight", "forecast", "--output", "json", "--csv", file.to_str().unwrap()];
        let finished = run(&directory, &[&words, flags].concat()).await;
        (finished.code, serde_json::from_str::<Value>(&finished.stdout).unwrap())
    };
    for (flag, value) in [("--sum", 1_520.0), ("--mean", 760.0), ("--series=storage", 20.0)] {
        let (_, answer) = forecast("cost.csv", &[flag]).await;
        assert_eq!((&answer["points"][0]["value"], &answer["unit"]), (&value.into(), &"$".into()));
    }
    for name in ["cost.csv", "missing.csv", "."] {
        let (code, answer) = forecast(name, &[]).await;
        assert_eq!((code, &answer["error"]["code"]), (Some(1), &"INVALID_ARGUMENT".into()), "{name}");
    }
}
