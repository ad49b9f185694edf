//! The output of kubectl, spreadsheets and scripts, as plans and inventories.

use crate::command_line::Shell;
use crate::files::{apply, policy, save};
use crate::harness::{Cluster, Settings};

pub async fn single() -> (Cluster, Shell) {
    let cluster = Cluster::form(Settings { nodes: 1, ..Settings::default() }).await;
    let shell = Shell::new(&cluster);
    (cluster, shell)
}

#[track_caller]
fn assert_says(text: &str, parts: &[&str]) {
    assert!(parts.iter().all(|part| text.contains(part)), "{parts:?} is not in: {text}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_period_has_many_spellings_and_a_capital_m_is_none() {
    let (_cluster, shell) = single().await;
    shell.answer("scope create a").await;
    for flag in ["--period 1M", "--period 3M"] {
        shell.failure(&format!("quota set a cost_usd 5 {flag}"), 2, &["minutes or months"]).await;
    }
    for period in ["2mo", "P1M1D"] {
        shell.failure(&format!("quota set a cost_usd 5 --period {period}"), 2, &["quarter"]).await;
    }
    for (spellings, period) in [
        ("1mo Monthly P1M 1month", "month"),
        ("P3M quarterly", "quarter"),
        ("1y 12mo annual", "year"),
        ("daily", "day"),
        ("1m PT1M", "1m"),
    ] {
        for spelling in spellings.split(' ') {
            shell.answer(&format!("quota set a cost_usd 5 --period {spelling}")).await;
            assert_eq!(policy(&shell, "a cost_usd").await["period"], period, "{spelling}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_folder_of_any_kubernetes_objects_is_imported() {
    let (_cluster, shell) = single().await;
    let folder = shell.directory.path().join("k");
    std::fs::create_dir_all(folder.join("sub")).expect("made");
    let schema = format!("{}1{}", "{a: ".repeat(60), "}".repeat(60));
    let others = [
        "allowVolumeExpansion: true\napiVersion: storage.k8s.io/v1\nkind: StorageClass",
        "rules: []\napiVersion: rbac.authorization.k8s.io/v1\nkind: Role",
        "apiVersion: example.com/v1\nkind: ResourceQuota\nspec: {quota: 1}",
        "apiVersion: v1\nitems: [{spec: {}}]\nkind: PodList",
        "apiVersion: v1\nkind: ResourceQuota",
        &format!("apiVersion: apiextensions.k8s.io/v1\nkind: CustomResourceDefinition\nspec: {schema}"),
    ];
    let list =
        |hard| format!("apiVersion: v1\nitems:\n- spec: {{hard: {{{hard}}}}}\nkind: ResourceQuotaList");
    save(&shell, "k/others.yaml", others.join("\n---\n"));
    save(&shell, "k/quota.YML", list("memory: 2.7Gi, cpu: 100u, secrets: 1Ki, limits.memory: 7Ei"));
    save(&shell, "k/sub/more.yaml", list("pods: 3"));
    save(&shell, "k/disabled.yaml", "---\n# Source: chart\n");
    for name in ["kustomization.yaml", "README.md", ".hidden.yaml"] {
        save(&shell, &format!("k/{name}"), "resources: [quota.YML]");
    }
    let notes = apply(&shell, &format!("{} --under eu", folder.display())).await;
    assert_says(
        &notes,
        &["StorageClass and 4 more", "rounded up to 2899102925 B", "--count secrets", "subfolder"],
    );
    let pruning = format!("apply -f {} --under eu --prune", folder.display());
    shell.failure(&pruning, 2, &["k/sub would be skipped"]).await;
    assert_eq!(shell.run(&format!("{pruning} -R")).await.code, Some(0));
    apply(&shell, &format!("{} --under eu -R", folder.display())).await;
    for (resource, limit) in
        [("memory_gb", "2.899102925"), ("vcpus", "0.001"), ("secrets", "1024"), ("pods", "3")]
    {
        assert_eq!(policy(&shell, &format!("eu {resource}")).await["limit"]["amount"], limit);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_table_takes_formatted_cells_and_explains_the_rows_that_it_ignores() {
    let (_cluster, shell) = single().await;
    let table = |rows: &str| save(&shell, "t.csv", format!("scope,resource,limit,period,anchor\n{rows}\n"));
    for (cell, limit, date) in [
        ("12,500.5", "12500.5", "1/31/2026"),
        ("$200.00", "200", "31.01.2026"),
        ("$1,000", "1000", "Jan 31, 2026"),
        ("12.500,5 $", "12500.5", "31/1/26 12:00 AM"),
        ("1 000 000", "1000000", "2026/01/31 0:00"),
    ] {
        let rows = format!("a,cost_usd,\"{cell}\",month,\"{date}\"\nTotal,cost_usd,{limit}\nGrand total,,1");
        assert_says(
            &apply(&shell, &table(&rows)).await,
            &["3: skipped a totals row", "4: skipped a totals row"],
        );
        let set = policy(&shell, "a cost_usd").await;
        assert_eq!([&set["limit"]["amount"], &set["anchor"]], [limit, "2026-01-31T00:00:00"], "{rows}");
    }
    for (row, cause) in [
        ("a,cost_usd,1,month,1/2/2026", "2026-01-02 or 2026-02-01"),
        ("a,cost_usd,€5", "counted in USD"),
        ("a,cost_usd,\"12,50\"\nb,cost_usd,\"12,500.5\"", "not read as a number"),
        ("a,vcpus,$5", "counted in vCPU"),
        ("a,cost_usd,$1,000.00", "two cells"),
    ] {
        shell.failure(&format!("apply -f {}", table(row)), 2, &["t.csv:2", cause]).await;
    }
    assert_says(
        &apply(&shell, &table("a,memory_gb,2.7Gi\ntotal,memory_gb,1\nTotal,memory_gb,4Gi")).await,
        &["2.899102925 GB", "read as a scope", "4: Total is read as a scope"],
    );
    assert_eq!(policy(&shell, "Total memory_gb").await["limit"]["amount"], "4.294967296");
    shell.answer("quota set a vcpus 8 --autoscale 4..64").await;
    for verb in ["diff", "apply"] {
        assert_says(
            &shell.run(&format!("{verb} -f {}", table("a,vcpus,32"))).await.stdout,
            &["autoscales", "32 is ignored"],
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_inventory_takes_fractional_sizes_and_nothing() {
    let (_cluster, shell) = single().await;
    shell.answer("scope create a").await;
    shell.answer("quota set a memory_gb 64").await;
    let reconcile = async |items: &str| {
        let revision = shell.json("scope get a").await["revision"].take();
        format!(
            "reconcile a --apply -f {}",
            save(&shell, "i.yaml", format!("revision: {revision}\nepoch_id: null\nitems: {items}"))
        )
    };
    let mut items =
        "\n- {key: x, lines: null, job: null, labels: []}\n- {key: y, lines: [], labels: {a: null}}"
            .to_owned();
    for (key, amount) in ["2.7Gi", "2899102924800m", "0", "0Gi", "null", "''", "<none>"].iter().enumerate() {
        items +=
            &format!("\n- {{key: k{key}, lines: [{{scope: a, resource: memory_gb, amount: {amount}}}]}}");
    }
    assert_says(
        &shell.answer(&reconcile(&items).await).await,
        &["2 missing", "7 matching", "rounded up", "counts as 0"],
    );
    assert_eq!(shell.json("quota get a memory_gb").await["quota"]["counters"]["used"], "5.79820585");
    for nothing in ["", "null", "{}", "[{key: k0}, {key: k1}]"] {
        shell.failure(&reconcile(nothing).await, 4, &["--allow-mass-release"]).await;
    }
    shell.failure(&reconcile("[]\nkey_prefix:").await, 2, &["i.yaml:4"]).await;
    let item = |key: &str, amount: &str| {
        format!("\n- {{key: {key}, lines: [{{scope: a, resource: memory_gb, amount: {amount}}}]}}")
    };
    let large = item("large", "32");
    assert_says(
        &shell.answer(&reconcile(&(items + &large + &item("small", "512m"))).await).await,
        &["thousandths"],
    );
    let emptied = large + &item("k0", "null") + &item("k1", "null");
    shell.failure(&reconcile(&emptied).await, 4, &["releases 3 of 4 holds"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_table_tells_of_a_budget_that_never_resets() {
    let (_cluster, shell) = single().await;
    let table = |rows: &str| save(&shell, "t.csv", format!("scope,resource,limit,period\n{rows}\n"));
    assert_says(
        &apply(&shell, &table("a,vcpus,8\na,cost_usd,50\nb,api_calls,5")).await,
        &["t.csv:3: the budget a:cost_usd has no period, so it never resets (and 1 more", "column period"],
    );
    // The second keeps the period of the first.
    for rows in [
        "a,cost_usd,50,month",
        "a,cost_usd,60",
        "a,cost_usd,60,none",
        "c,cost_usd,0.00\nc,api_calls,unlimited\nc,vcpus,8",
    ] {
        assert!(!apply(&shell, &table(rows)).await.contains("never resets"), "{rows}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unknown_name_or_a_limit_with_a_period_gets_one_hint() {
    let (_cluster, shell) = single().await;
    shell.answer("scope create acme").await;
    let diff =
        |name: &str| format!("diff -f {}", save(&shell, &format!("{name}.csv"), format!("a,{name},8")));
    for (words, hint) in [
        (diff("gpus"), "see: quorate resource list"),
        (diff("vcpu"), "did you mean vcpus?"),
        ("quota set acme nvidia.com/gpu 8".to_owned(), "see: quorate resource list"),
        ("template get gold".to_owned(), "see: quorate template list"),
        ("scope get n/e".to_owned(), "see: quorate scope list"),
        ("scope create n/e/w".to_owned(), "to create the missing parents too, add --parents"),
        ("scope create acme/e/w".to_owned(), "add --parents"),
        ("scope create acmee/w".to_owned(), "did you mean acme?"),
    ] {
        let finished = shell.run(&words).await;
        let lines: Vec<_> = finished.stderr.lines().collect();
        assert!(finished.code == Some(1) && lines.len() == 2 && lines[1].ends_with(hint), "{finished:?}");
    }
    shell.failure("quota set acme cost_usd 50/month", 2, &["--period"]).await;
    assert!(!shell.run("quota set acme cost_usd 1/2").await.stderr.contains("--period"));
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_exact_heading_max_run_is_read_without_a_guarantee() {
    let (_cluster, shell) = single().await;
    for (heading, is_read) in [("Max run", false), ("notice", false), ("max_run", true)] {
        let file = save(&shell, "t.csv", format!("scope,resource,limit,{heading}\na,vcpus,8,4h"));
        assert_eq!(apply(&shell, &file).await.contains("ignored columns"), !is_read, "{heading}");
        assert_eq!(policy(&shell, "a vcpus").await["max_run_ms"] == 14_400_000, is_read, "{heading}");
    }
}
