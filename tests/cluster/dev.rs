//! `quorate dev`: a one-node cluster without configuration.

use std::fs;
use std::path::Path;

use clap::Args;
use quorate_cli::Global;
use quorate_config::DevArgs;
use quorate_ledger::value::version::{NEWEST, OLDEST_SERVED};

use crate::harness::{Cluster, Directory, Finished, Node, Port, Process, Settings, eventually, run};

const ANY_PORT: &str = "127.0.0.1:0";

/// A running `quorate dev` that has said it is ready.
struct Dev {
    process: Process,
    address: String,
    greeting: String,
    output: Directory,
}

impl Dev {
    async fn on(data_dir: &Path) -> Self {
        Self::start(&[], &["--data-dir", data_dir.to_str().unwrap(), "--client-listen", ANY_PORT]).await
    }

    async fn start(environment: &[&str], flags: &[&str]) -> Self {
        let output = Directory::new();
        let [stdout, stderr] = ["out", "err"].map(|name| output.path().join(name));
        let line = [&["env"], environment, &[env!("CARGO_BIN_EXE_quorate"), "dev"], flags].concat();
        let mut process = Process::start(&line, &stdout, &stderr);
        let greeting = eventually("dev is ready", async || {
            assert_eq!(process.ended(), None, "{}", fs::read_to_string(&stderr).unwrap());
            Some(fs::read_to_string(&stdout).unwrap()).filter(|text| text.ends_with("Ctrl-C stops it.\n"))
        })
        .await;
        let address = greeting.lines().find_map(|line| line.strip_prefix("Quorate is ready at "));
        Self { process, address: address.expect(&greeting).to_owned(), greeting, output }
    }

    async fn verb(&self, words: &str) -> Finished {
        let line: Vec<_> =
            ["--endpoints", &self.address].into_iter().chain(words.split_whitespace()).collect();
        run(&self.output, &line).await
    }

    async fn stops_quietly_on(self, signal: &str) {
        self.process.signal(signal);
        let code = self.process.end().await.code();
        let log = fs::read_to_string(self.output.path().join("err")).unwrap();
        assert_eq!((code, log.as_str()), (Some(0), ""));
    }
}

/// Runs a `dev` that must refuse to start, with this exit code and these words.
async fn refuses(data_dir: &Path, address: &str, code: i32, said: &[&str]) {
    let words = ["dev", "--data-dir", data_dir.to_str().unwrap(), "--client-listen", address];
    let finished = run(&Directory::new(), &words).await;
    assert_eq!((finished.code, finished.stdout.as_str()), (Some(code), ""), "{finished:?}");
    for part in said {
        assert!(finished.stderr.contains(part), "{part:?} is not in {finished:?}");
    }
}

#[tokio::test]
async fn what_it_suggests_works_as_it_says() {
    let data = Directory::new();
    let dev = Dev::on(data.path()).await;
    assert!(
        dev.greeting.contains(&format!("export QUORATE_ENDPOINTS='{}'", dev.address)),
        "{}",
        dev.greeting
    );
    // Unlike a command, this is not retried until there is a leader.
    assert!(dev.verb("cluster status").await.stdout.contains("leader"));
    let mut codes = Vec::new();
    for line in dev.greeting.lines().filter_map(|line| line.strip_prefix("  quorate ")) {
        codes.push(dev.verb(line.split('#').next().unwrap()).await.code);
    }
    assert_eq!(codes, [0, 0, 0, 3, 0].map(Some));
    let url = dev.greeting.lines().find_map(|line| line.strip_prefix("Or over HTTP: curl ")).unwrap();
    let http = crate::security::api::http_client(Vec::new()).build().unwrap();
    let fetched = http.get(url).send().await.unwrap().text().await.unwrap();
    assert!(fetched.contains("\"held\":\"16\""), "{fetched}");
    dev.stops_quietly_on("INT").await;
}

#[tokio::test]
async fn the_demo_has_its_own_data_says_that_it_is_simulated_and_keeps_what_its_user_changes() {
    let home = Directory::new();
    let start = async || {
        Dev::start(&[&format!("HOME={}", home.path().display())], &["--demo", "--client-listen", ANY_PORT])
            .await
    };
    let demo = start().await;
    assert!(
        demo.greeting.contains("quorate/demo\n") && demo.greeting.contains("simulated"),
        "{}",
        demo.greeting
    );
    assert!(demo.verb("queue list demo-gpus").await.stdout.contains("demo-gpus/"));
    for root in ["demo-gpus", "demo-llm"] {
        let days = demo.verb(&format!("cost report {root} --by day --csv")).await.stdout;
        assert!(days.lines().count() > 28, "{days}");
    }
    // Its clock has reached the present, or this machine's request id would be refused.
    assert_eq!(demo.verb("quota set demo-gpus gpus 7777").await.code, Some(0));
    demo.stops_quietly_on("TERM").await;
    assert!(start().await.verb("quota get demo-gpus gpus").await.stdout.contains("7777"));
}

#[tokio::test]
async fn it_keeps_its_data_over_a_stop_and_a_kill_and_on_another_port() {
    let data = Directory::new();
    let first = Dev::on(data.path()).await;
    assert_eq!(first.verb("scope create stopped").await.code, Some(0));
    first.stops_quietly_on("TERM").await;

    // From another range than the ports that the system picks.
    let address = Port::find().address();
    let flags = ["--data-dir", data.path().to_str().unwrap(), "--client-listen", &address];
    let second = Dev::start(&[], &flags).await;
    assert_eq!(second.address, address);
    assert_eq!(second.verb("scope create killed").await.code, Some(0));
    drop(second);

    let third = Dev::on(data.path()).await;
    let scopes = third.verb("scope list").await.stdout;
    assert!(scopes.contains("stopped") && scopes.contains("killed"), "{scopes}");
    third.stops_quietly_on("TERM").await;
}

#[tokio::test]
async fn it_upgrades_older_data_before_it_answers() {
    let directory = Directory::new();
    let mut node = Node::new(directory.path(), 1);
    node.write_config("quorate-dev", &[node.member()], &Settings::default());
    node.start();
    node.form_at(OLDEST_SERVED).await;
    node.kill();
    let address = node.client_address();
    let flags = [
        "--data-dir",
        node.data_dir.to_str().unwrap(),
        "--client-listen",
        &address,
        "--http-listen",
        ANY_PORT,
    ];
    let first_answer = async {
        // Without a pause, in which it would finish starting.
        while tokio::net::TcpStream::connect(&address).await.is_err() {
            tokio::task::yield_now().await;
        }
        node.told().await
    };
    let (_dev, status) = tokio::join!(Dev::start(&[], &flags), first_answer);
    assert_eq!(status.cluster_version, NEWEST);
}

#[tokio::test]
async fn it_starts_again_with_authentication_on() {
    let data = Directory::new();
    let first = Dev::on(data.path()).await;
    let key: serde_json::Value =
        serde_json::from_str(&first.verb("auth init --output json").await.stdout).unwrap();
    first.stops_quietly_on("TERM").await;

    let second = Dev::on(data.path()).await;
    assert!(second.greeting.starts_with("Authentication is on"), "{}", second.greeting);
    assert_eq!(second.verb("scope create acme").await.code, Some(6));
    let token = key["token"].as_str().unwrap();
    assert_eq!(second.verb(&format!("--token {token} scope create acme")).await.code, Some(0));
    let listed = second.verb(&format!("--token {token} credit list acme")).await;
    assert!(listed.stderr.contains("only the credits of acme itself"), "{listed:?}");
}

#[tokio::test]
async fn its_data_is_in_the_data_home_of_the_user_whatever_a_real_node_is_told() {
    let directory = Directory::new();
    let home = directory.path().display();
    for (variable, data_dir) in [
        (format!("QUORATE_DATA_DIR={home}/real"), ".local/share/quorate/dev"),
        (format!("XDG_DATA_HOME={home}/xdg"), "xdg/quorate/dev"),
    ] {
        let dev = Dev::start(&[&format!("HOME={home}"), &variable], &["--client-listen", ANY_PORT]).await;
        assert!(dev.greeting.contains(&format!("{home}/{data_dir}\n")), "{}", dev.greeting);
        assert!(directory.path().join(data_dir).join("FORMAT").exists());
    }
}

#[test]
fn by_default_it_listens_where_client_verbs_ask_first() {
    let command = DevArgs::augment_args(Global::augment_args(clap::Command::new("quorate")));
    let default = |id: &str| {
        let argument = command.get_arguments().find(|argument| argument.get_id() == id).expect(id);
        argument.get_default_values()[0].to_str().unwrap()
    };
    assert_eq!(default("endpoints").split(',').next(), Some(default("client_listen")));
}

#[tokio::test]
async fn a_second_one_needs_its_own_port_and_directory_and_nothing_else() {
    let (data, other) = (Directory::new(), Directory::new());
    let first = Dev::on(data.path()).await;
    refuses(other.path(), &first.address, 1, &[&first.address, "in use", "--client-listen"]).await;
    refuses(data.path(), ANY_PORT, 1, &["another process is using", "--data-dir"]).await;
    let second = Dev::on(other.path()).await;
    for dev in [first, second] {
        assert_eq!(dev.verb("scope create acme").await.code, Some(0));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_directory_of_another_node_is_refused() {
    let mut cluster = Cluster::form(Settings { nodes: 1, ..Settings::default() }).await;
    cluster.nodes[0].stop("TERM").await;
    let owner = format!("node 1 of cluster {:?}", cluster.name);
    refuses(&cluster.nodes[0].data_dir, ANY_PORT, 1, &[&owner, "--data-dir"]).await;
}

#[tokio::test]
async fn a_directory_with_other_files_is_left_alone() {
    let data = Directory::new();
    fs::create_dir_all(data.path().join("snapshots/holiday")).unwrap();
    refuses(data.path(), ANY_PORT, 1, &["not Quorate's", "--data-dir"]).await;
    assert!(data.path().join("snapshots/holiday").exists());
}

#[tokio::test]
async fn an_address_that_other_machines_can_reach_is_refused() {
    refuses(Directory::new().path(), "0.0.0.0:0", 2, &["loopback", "not authenticated"]).await;
}
