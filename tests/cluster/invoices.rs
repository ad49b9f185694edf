//! Prices by label, their import, and invoices.

use serde_json::json;

use crate::command_line::Shell;
use crate::files::{apply, policy, save};
use crate::harness::{Cluster, Settings};
use crate::imports::single;

pub async fn run_all(shell: &Shell, commands: &[&str]) {
    for words in commands {
        shell.answer(words).await;
    }
}

pub async fn with_tokens() -> (Cluster, Shell) {
    let (cluster, shell) = single().await;
    run_all(&shell, &["scope create o", "scope create o/a", "scope create o/b"]).await;
    for resource in ["input_tokens", "output_tokens"] {
        shell.answer(&format!("resource register {resource} --unit tokens --kind budget")).await;
        shell.answer(&format!("quota set o {resource} unlimited")).await;
    }
    (cluster, shell)
}

pub async fn csv(shell: &Shell, arguments: &str) -> Vec<String> {
    let finished = shell.run(&format!("cost report {arguments} --csv")).await;
    assert_eq!(finished.code, Some(0), "{finished:?}");
    finished.stdout.lines().map(str::to_owned).collect()
}

/// The number of changes, and the notes about the file.
async fn import(shell: &Shell, text: &str, flags: &str) -> (u64, String) {
    let file = save(shell, "prices", text);
    let finished = shell.run(&format!("price import -f {file}{flags} --timeout 5m --output json")).await;
    assert_eq!(finished.code, Some(0), "{finished:?}");
    let answer: serde_json::Value = serde_json::from_str(&finished.stdout).expect("JSON");
    (answer["changed"].as_u64().expect("a count"), finished.stderr.replace(&format!("note: {file}: "), ""))
}

async fn amounts(shell: &Shell, model: &str) -> serde_json::Value {
    let list = shell.json(&format!("price list --label model={model}")).await;
    list["prices"].as_array().expect("prices").iter().map(|price| price["amount"].clone()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn an_invoice_has_quantities_prices_and_the_payments_of_credits() {
    let (_cluster, shell) = with_tokens().await;
    let commands = [
        "price set input_tokens 2.50 --per million --label model=large",
        "price set output_tokens 0.01 --per thousand --label model=large",
        "quota set o/a cost_usd 14",
        "credit add o/a cost_usd 4 --name first",
        "consume o/a:input_tokens=2000000 o/a:output_tokens=1000000 o/b:input_tokens=400000 --label model=large",
    ];
    run_all(&shell, &commands).await;
    assert_eq!(
        csv(&shell, "o --by scope --by label:model --by resource").await,
        [
            "scope,label:model,resource,quantity,unit_price,cost_usd,credits_paid,calls",
            "o/a,large,input_tokens,2000000,0.0000025,5,0.333333333,1",
            "o/a,large,output_tokens,1000000,0.00001,10,0.666666667,1",
            "o/b,large,input_tokens,400000,0.0000025,1,0,1",
        ]
    );
    let commands = [
        "refund o/a:output_tokens=50000 --label model=large",
        "consume o/a:cost_usd=5.5 --force",
        "credit add o/a cost_usd 10 --name second",
    ];
    run_all(&shell, &commands).await;
    assert_eq!(
        csv(&shell, "o/a --by resource --itemize").await[1..],
        [
            "(none),,,0,2,0",
            "cost_usd,,,5.5,3.5,1",
            "input_tokens,2000000,0.0000025,5,0.333333333,1",
            "output_tokens,950000,0.00001,9.5,0.166666667,1"
        ]
    );
    let report = shell.json("cost report o/a --by month --tz Asia/Tokyo --from 2020-01-01").await;
    let quota = &shell.json("quota get o/a cost_usd").await["quota"];
    assert_eq!([&report["total"], &report["credits_paid"]], ["20", "6"]);
    assert_eq!([&quota["counters"]["used"], &quota["credits"]["paid"]], ["20", "6"]);
    assert_eq!(report["from_ms"], 1_577_804_400_000_u64);
    assert_eq!(
        csv(&shell, "o/a --by resource").await,
        [
            "resource,cost_usd,quantity,calls",
            "output_tokens,9.5,950000,1",
            "cost_usd,5.5,,1",
            "input_tokens,5,2000000,1"
        ]
    );

    run_all(
        &shell,
        &["quota set o cost_usd 21", "credit add o cost_usd 9 --name pool", "consume o/b:cost_usd=3"],
    )
    .await;
    assert_eq!(
        csv(&shell, "o --itemize").await,
        [
            "scope,cost_usd,credits_paid,calls,input_tokens,output_tokens",
            "o,0,3,0,0,0",
            "o/a,20,6,2,2000000,950000",
            "o/b,4,0,2,400000,0"
        ]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_required_price_rejects_an_unknown_model_until_it_is_turned_off() {
    let (_cluster, shell) = with_tokens().await;
    run_all(&shell, &["price require input_tokens --scope o/a", "consume o/b:input_tokens=1"]).await;
    shell.failure("consume o/a:input_tokens=1 --label model=new", 4, &["requires a price"]).await;
    assert_eq!(shell.json("price list").await["prices"][0]["required"], true);
    run_all(&shell, &["price require input_tokens --scope o/a --off", "consume o/a:input_tokens=1"]).await;
    assert!(
        shell.answer("price set input_tokens 0.0375 --per million").await.contains("cost_usd --decimals 10")
    );
    assert!(!shell.answer("price set input_tokens 0.075 --per million").await.contains("warning"));
}

#[tokio::test(flavor = "multi_thread")]
async fn after_an_import_an_unlisted_model_is_refused_with_the_command_that_prices_it() {
    let (_cluster, shell) = with_tokens().await;
    import(&shell, "model,input,output\nlarge,2,10\n", " --per million --scope o").await;
    let (call, command) = (
        "consume o/a:input_tokens=1000000 --label model=new",
        "price set input_tokens PRICE --per million --label model=new --scope o",
    );
    shell.failure(call, 4, &[command]).await;
    assert_eq!(shell.json(&format!("{call} --cost 7")).await["charged"], "7");
    shell.answer(&command.replace("PRICE", "3")).await;
    assert_eq!(shell.json(call).await["charged"], "3");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_upgrade_lists_the_prices_that_will_refuse_and_its_preview_changes_nothing() {
    let cluster = Cluster::start(Settings::default()).await.formed_at(16).await;
    let shell = Shell::new(&cluster);
    assert!(shell.answer("cluster upgrade --preview").await.lines().all(|line| !line.contains("prices:")));
    let unlisted = "consume o:api_calls=1 --label model=new";
    let set_up = [
        "scope create o",
        "quota set o api_calls unlimited",
        "price set api_calls 1 --label model=m --scope o",
    ];
    run_all(&shell, &set_up).await;
    assert!(shell.answer("cluster upgrade --preview").await.contains("api_calls in o"));
    shell.answer(unlisted).await;

    let upgraded = shell.run("cluster upgrade").await;
    assert!(
        upgraded.stderr.contains("api_calls in o") && upgraded.stdout.contains("upgraded"),
        "{upgraded:?}"
    );
    shell.failure(unlisted, 4, &["requires a price"]).await;
    assert!(shell.answer("cluster upgrade --preview").await.starts_with("nothing to change"));
}

#[tokio::test(flavor = "multi_thread")]
async fn every_layout_of_a_table_gives_the_same_prices() {
    let (_cluster, shell) = with_tokens().await;
    let bare = "model,input,output\nlarge,2.50,10\n";
    for (flags, changed) in [(" --per million --preview", 2), (" --per million", 2), (" --per million", 0)] {
        assert_eq!(import(&shell, bare, flags).await, (changed, String::new()));
    }
    assert_eq!(amounts(&shell, "large").await, json!(["0.0000025", "0.00001"]));
    for text in [
        "resource,labels,price,per\ninput_tokens,model=large,2.5E-06,token\noutput_tokens,model=large,0.01,1K tokens",
        "Prices\n\nModel;Input ($/1M tokens);Output price per 1K\nlarge;2,500;0,01",
        "label:model\tPrompt\nlarge\t$2.50 / MTok",
    ] {
        assert_eq!(import(&shell, text, "").await, (0, String::new()), "{text}");
    }
    let notes = "ignored columns: Vendor\nskipped the cells without a price: input/1M in line 3\n";
    assert_eq!(
        import(&shell, "model,input/1M,Vendor\nlarge,2,x\nnext,,x", " --scope o").await,
        (1, notes.to_owned())
    );
    for (text, said) in [
        (bare, ":2: input: the price has no unit"),
        ("model,input/1M\na,1\na,2", ":3: the price of input_tokens conflicts with"),
        ("model,input/1M\na,2,50", ":2: the row has more cells"),
        ("model,input/1M\na,€2", "is not a price"),
        ("model,input/1M\na,-2", "is not a price"),
        ("model,input/1M,per\na,2,1K", "two different units"),
        ("model,input,ouput\na,1,2", "did you mean output?"),
        ("model;input/1M\na;1,125", "ambiguous"),
        ("model,input/1M\na,#DIV/0!", "is not a price"),
        ("resource,price\n,1", "names no resource"),
        ("model,price\na,1", "expected a header"),
        ("model,input/1M\nsmall,1\nbig-*,10", ":3: model=big-* looks like a pattern"),
        ("model,input/1M\n*,1", "leave the cell empty"),
        ("model,input/1M\n\"a, b\",1", "looks like a list"),
        ("resource,labels,price\napi_calls,region=eu|us,1", "looks like a pattern"),
        ("scope,input/1M\no/*,1", "o/* looks like a pattern"),
        ("model,input/1M\na,0.0000000001", "decimals"),
        ("model,input/1M\na,0.0000000014", "decimals"),
        (&format!("Prices\nmodel,input/1M{}\na,1", ",c".repeat(70_000)), ":2: the row has more columns"),
        ("resource,price\nvcpus,1", "bad.csv:2"),
    ] {
        shell.failure(&format!("price import -f {}", save(&shell, "bad.csv", text)), 2, &[said]).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn float_noise_is_rounded_and_a_pattern_is_skipped_with_a_note() {
    let (_cluster, shell) = with_tokens().await;
    let noisy = "model,input/1M,output per token\nlarge,0.7999999999999999,7.999999999999999e-07\n* with tax";
    let (changed, notes) = import(&shell, noisy, "").await;
    assert!(
        changed == 2 && notes.contains("decimals of: input/1M in line 2, output per token in line 2"),
        "{notes}"
    );
    assert_eq!(amounts(&shell, "large").await, json!(["0.0000008", "0.0000008"]));
    let exact = "model,input/1M,output per token\nlarge,0.8,0.0000008";
    assert_eq!(import(&shell, exact, "").await, (0, String::new()));
    assert_eq!(import(&shell, "model,input/1M\nidp|12,1", " --ignore patterns").await.0, 1);
    assert_eq!(import(&shell, "model,input/1M\nidp|12,inherit", "").await.0, 1);
    let models = json!({"big-*": {"input_cost_per_token": 1e-6}, "big[1m]": {"input_cost_per_token": 1e-6}});
    let (changed, notes) = import(&shell, &models.to_string(), "").await;
    assert!(changed == 1 && notes.contains("is a pattern or a list: big-*\n"), "{notes}");
}

#[tokio::test(flavor = "multi_thread")]
async fn litellm_prices_are_exact_and_every_omission_is_named() {
    let (_cluster, shell) = with_tokens().await;
    let file = r#"{
        "sample_spec": {"input_cost_per_token": 0.0},
        "latest": {"alias_of": "fine"},
        "fine": {"input_cost_per_token": 3.75e-08, "output_cost_per_token": 1e-5, "cache_read_input_token_cost": 1e-9},
        "long": {"input_cost_per_token": 5.000000000000001e-05, "input_cost_per_token_above_200k_tokens": 1e-4},
        "painter": {"output_cost_per_image": 0.04},
        "router": {"input_cost_per_token": 1e-6, "output_cost_per_token": -1},
        "tiered": {"tiered_pricing": [{"input_cost_per_token": 1e-6}]}
    }"#;
    let (changed, notes) = import(&shell, file, "").await;
    assert_eq!(changed, 5);
    let named: Vec<_> = notes.lines().filter_map(|line| line.rsplit(": ").next()).collect();
    assert_eq!(
        named,
        [
            "long",
            "long",
            "tiered",
            "router",
            "painter",
            "cached_tokens",
            "quorate resource update cost_usd --decimals 10"
        ]
    );
    shell.answer("resource register cached_tokens --unit tokens --kind budget").await;
    assert_eq!(import(&shell, file, "").await.0, 3);
    assert_eq!(amounts(&shell, "latest").await, json!(["0.0000000375", "0.00001", "0.000000001"]));
    assert_eq!(amounts(&shell, "long").await, json!(["0.00005", "0.00005"]));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_export_carries_thousands_of_prices_and_caps_to_another_cluster() {
    let (first, original) = with_tokens().await;
    let rows: String = (0..3_000).map(|model| format!("m{model},0.{model:04},{model}\n")).collect();
    for changed in [6_000, 0] {
        assert_eq!(
            import(&original, &format!("model,input,output\n{rows}"), " --per million").await.0,
            changed
        );
    }
    let commands = [
        "price require input_tokens",
        "price set input_tokens 1",
        "price set input_tokens 2 --scope o --label model=no --label tier=1e3",
        "quota set o/a cost_usd 300 --period month --cap 20/day --rate 5/1m --rate-refund",
    ];
    run_all(&original, &commands).await;
    let export = original.answer("export --timeout 5m").await;
    assert_eq!(export.matches("into: cost_usd").count(), 6_003);
    drop(first);
    let (_second, copy) = single().await;
    apply(&copy, &(save(&copy, "export.yaml", &export) + " --timeout 5m")).await;
    assert_eq!(copy.answer("export --timeout 5m").await, export);
    assert_eq!(amounts(&copy, "m2999").await, json!(["0.0000002999", "0.002999"]));
    let policy = policy(&copy, "o/a cost_usd").await;
    assert_eq!(json!([policy["caps"], policy["rate_refund"]]), json!([["20/day"], true]));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_table_sets_keeps_and_clears_caps_and_the_rate_refund() {
    let (_cluster, shell) = single().await;
    let set = json!([["20.5/day", "100/week"], "Asia/Tokyo", true]);
    for (cells, expected) in [
        ("$20,5/day, 100/week;Asia/Tokyo;5/1m;yes", &set),
        (";;;", &set),
        ("none;;none;", &json!([[], "", false])),
    ] {
        let table = format!("scope;resource;limit;caps;tz;rate;rate_refund\no;cost_usd;300;{cells}");
        apply(&shell, &save(&shell, "quotas.csv", table)).await;
        let policy = policy(&shell, "o cost_usd").await;
        assert_eq!(json!([policy["caps"], policy["tz"], policy["rate_refund"]]), *expected, "{cells}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_price_list_is_read_or_refused_with_the_flag_that_settles_it() {
    let (_cluster, shell) = with_tokens().await;
    import(&shell, "Price per 1,000 calls\nresource,model,price\napi_calls,search,0.40", "").await;
    assert_eq!(amounts(&shell, "search").await, json!(["0.0004"]));
    import(&shell, "model_name,model_id,input/1M\nLarge,large,2", "").await;
    assert_eq!(amounts(&shell, "large").await, json!(["0.000002"]));
    for (resource, unit) in [("tokens_in", "count"), ("cache_reads", "token")] {
        shell.answer(&format!("resource register {resource} --unit {unit} --kind budget")).await;
        shell.answer(&format!("quota set o {resource} unlimited")).await;
        import(&shell, &format!("USD per 1M tokens\nresource,model,price\n{resource},{resource},2"), "")
            .await;
        assert_eq!(amounts(&shell, resource).await, json!(["0.000002"]));
        import(&shell, &format!("resource,model,price\n{resource},plain_{resource},0.000003"), "").await;
        assert_eq!(amounts(&shell, &format!("plain_{resource}")).await, json!(["0.000003"]));
    }
    assert_eq!(import(&shell, "EUR prices on request\nmodel,input/1M\nlarge,$2", "").await.0, 0);
    for title in ["USD per 1M tokens", "Price list for 1000 Genomes", "Prices for 2020", "# from 2048 tokens"]
    {
        assert_eq!(
            import(&shell, &format!("{title}\nresource,model,price\napi_calls,search,0.0004"), "").await.0,
            0,
            "{title}"
        );
    }
    let harmless = "model,input/1M,source,mode,score,effective_from,deprecated\nlarge,2,page,chat,88,2020-01-01,2099-01-01";
    assert_eq!(import(&shell, harmless, "").await.0, 0);
    for (text, said, flags) in [
        (
            "model,input/1M,effective_from\nlarge,2,2099-06-01",
            "--ignore 'effective_from'",
            "--ignore effective_from",
        ),
        ("model,input/1M,validUntil\nlarge,2,2020-06-01", "is an end", "--ignore validUntil"),
        ("sku,input/1M,output/1M\nlarge,2,", "--column 'sku=model'", "--column sku=model"),
        ("model,in/1K\nlarge,0.002", "--column", "--column in/1K=input"),
        ("model,input,basis\nlarge,0.002,per 1K", "--column 'basis=per'", "--column basis=per"),
        ("model,input\nlarge,0.002\nAll prices per 1000 tokens", "line 3 says", "--per thousand"),
        ("Per 100 tokens\nmodel,input\nlarge,2", "line 1 says", "--per million --ignore titles"),
        ("# was 0.50 per 1000\nresource,model,price\napi_calls,search,0.0004", "line 1 says", "--per unit"),
        ("USD / 100 calls\nresource,model,price\napi_calls,search,0.0004", "line 1 says", "--ignore titles"),
        ("model,Base Input,output\nlarge,$2 / MTok,", "did you mean input?", "--column base_input=input"),
        ("Prices in EUR\nmodel,input/1M\nlarge,2", "is not USD", "--ignore titles"),
        ("Prices in CAD\nmodel,input/1M\nlarge,$2", "is not USD", "--ignore titles"),
        ("Prices in EUR\nmodel,input/1M,note\nlarge,2,about $2.20", "is not USD", "--ignore titles"),
        ("Cost of 1,000 calls\nresource,model,price\napi_calls,search,0.4", "line 1 says", "--per thousand"),
        ("Price (1K calls)\nresource,model,price\napi_calls,search,0.4", "line 1 says", "--per thousand"),
        ("Prices as of June 1st, 2099\nmodel,input/1M\nlarge,2", "later date", "--ignore titles"),
        ("Effective 2099\nmodel,input/1M\nlarge,2", "later date", "--ignore titles"),
        ("Effective June 1, 2099\nmodel,input/1M\nlarge,2", "later date", "--ignore titles"),
    ] {
        shell.failure(&format!("price import -f {}", save(&shell, "list.csv", text)), 2, &[said]).await;
        assert_eq!(import(&shell, text, &format!(" {flags}")).await.0, 0, "{text}");
    }
    let large =
        save(&shell, "large.csv", format!("model,input,output\n{}", "m,inherit,inherit\n".repeat(100_001)));
    shell
        .failure(&format!("price import -f {large}"), 2, &[":100002: there are more prices than the limit"])
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_table_of_quotas_is_read_by_the_meaning_of_its_columns() {
    let (_cluster, shell) = single().await;
    let rows = "p;vcpus;8\np/a;vcpus;8;4;;user-1;2 more in May\np/a;cost_usd;300;;20/day,100/week,5/month,model=azure/large";
    let file = save(&shell, "quotas.csv", format!("Team;resource;limit;guaranteed;cap;lead;note\n{rows}"));
    shell.failure(&format!("apply -f {file}"), 2, &["--column THEIRS=scope"]).await;
    shell
        .failure(&format!("apply -f {file} --column team=scope --column tema=soft"), 2, &["no table has"])
        .await;
    let applied = shell.run(&format!("apply -f {file} --column team=scope")).await;
    assert!(applied.code == Some(0) && applied.stderr.contains("ignored columns: lead, note"), "{applied:?}");
    assert_eq!(policy(&shell, "p/a vcpus").await["guarantee"], "4");
    let both = json!([["20/day", "100/week"], ["5/month,model=azure/large"]]);
    for (cell, expected) in
        [("", both.clone()), ("9/day", json!([["9/day"], both[1]])), ("none", json!([[], []]))]
    {
        let file = save(&shell, "caps.csv", format!("scope,resource,limit,caps\np/a,cost_usd,300,{cell}"));
        apply(&shell, &file).await;
        let policy = policy(&shell, "p/a cost_usd").await;
        assert_eq!(json!([policy["caps"], policy["label_caps"]]), expected);
    }
    let daily = save(&shell, "daily.csv", "scope,resource,limit,Daily cap\np/a,cost_usd,300,20");
    shell.failure(&format!("apply -f {daily}"), 2, &["--ignore 'Daily cap'"]).await;
}
