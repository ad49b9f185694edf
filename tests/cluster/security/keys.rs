//! The life of tokens on a cluster that `cluster new` has made, through the command line.

use std::fs;
use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use quorate::client::{Client, ClientError, v1};

use super::provisioned::{Provisioned, offline, token_in};
use super::*;
use crate::harness::PATIENCE;

fn mode(path: &Path) -> u32 {
    fs::metadata(path).unwrap().permissions().mode() & 0o777
}

#[track_caller]
fn code_of(error: &ClientError) -> Code {
    let ClientError::Rejected { status, .. } = error else { panic!("{error}") };
    status.code()
}

/// All files below a directory, one after the other.
fn contents(path: &Path) -> String {
    match fs::read_dir(path) {
        Ok(entries) => entries.map(|entry| contents(&entry.unwrap().path())).collect(),
        Err(_) => String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).into_owned(),
    }
}

/// Waits for the end of a watch that has begun, while `revoke` is run. It must not be told what comes after that.
async fn watch_ends(site: &Provisioned, client: &Client, revoke: &str, later: &str) -> Code {
    let start = Some(v1::watch_request::Start::Now(true));
    let mut watch = client.watch(v1::WatchRequest { start, ..Default::default() });
    watch.next().await.unwrap();
    site.answer(revoke).await;
    site.answer(&format!("scope create {later}")).await;
    let end = async {
        loop {
            match watch.next().await {
                Ok(message) => assert!(!format!("{message:?}").contains(later), "{message:?}"),
                Err(error) => return code_of(&error),
            }
        }
    };
    tokio::time::timeout(PATIENCE, end).await.expect("the watch ends")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_works_on_every_node_until_it_is_revoked_and_is_written_nowhere() {
    let mut site = Provisioned::write(3).await;
    site.start().await;
    let follower = site.init().await;
    site.answer("scope create acme").await;
    site.answer("quota set acme memory_gb 100").await;
    let first = token_in(&site.answer("auth key create ci --role consumer --scope acme --expires 90d").await);
    site.answer(&format!("--token {first} --actor ann reserve acme:memory_gb=1")).await;
    assert_eq!(site.answer(&format!("--token {first} auth can-i reserve acme")).await.trim(), "yes");
    assert_eq!(site.run(&[&format!("QUORATE_TOKEN={first}")], "auth can-i quotas acme").await.code, Some(6));
    site.failure(&format!("--token {first} quota set acme memory_gb 200"), "permission").await;

    let second = token_in(&site.answer("auth key rotate ci").await);
    let refused = site.failure(&format!("--token {first} reserve acme:memory_gb=1"), "rotated").await;
    site.answer("auth grant ci auditor acme").await;
    let client = site.client(follower, &site.credentials(&second));
    let ended = watch_ends(&site, &client, "auth revoke ci auditor acme", "acme/after-the-grant").await;
    assert_eq!(ended, Code::PermissionDenied);
    site.answer("auth grant ci auditor acme").await;
    let ended = watch_ends(&site, &client, "auth key revoke ci", "acme/after-the-key").await;
    assert_eq!(ended, Code::Unauthenticated);
    for at in 0..3 {
        let address = site.cluster.nodes[at].client_address();
        site.failure(&format!("--endpoints {address} --token {second} reserve acme:memory_gb=1"), "revoked")
            .await;
    }

    let export = site.directory.path().join("export");
    site.answer(&format!("events export -o {}", export.display())).await;
    assert_eq!(site.json(&format!("verify {}", export.display())).await["verifies"], true);
    let events = site.client(0, &site.credentials(&site.token)).list_events(0, 1_000).await.unwrap().events;
    let reserved = events.iter().filter(|event| matches!(event.body, Some(v1::event::Body::Reserved(_))));
    assert_eq!(reserved.map(|event| (&*event.principal, &*event.actor)).collect::<Vec<_>>(), [("ci", "ann")]);

    let mut everything = contents(&export) + &refused.stderr + &format!("{events:?}");
    for node in &mut site.cluster.nodes {
        node.stop("TERM").await;
        everything += &(node.log() + &contents(node.config.parent().unwrap()));
    }
    for token in [&site.token, &first, &second] {
        assert!(!everything.contains(token.strip_prefix("qrt_").unwrap()), "a token was written down");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn whoever_has_the_disk_of_a_node_replaces_a_lost_key() {
    let mut site = Provisioned::write(3).await;
    site.start().await;
    let follower = site.init().await;
    let [node, other] = [follower, (follower + 1) % 3].map(|at| &site.cluster.nodes[at]);
    let recover = format!("auth recover --data-dir {}", node.data_dir.display());
    let bait = site.directory.path().join("bait");
    fs::write(&bait, "not the node's").unwrap();
    std::os::unix::fs::symlink(&bait, node.data_dir.join("recovery-token")).unwrap();
    let recovery = token_in(&offline(&site.directory, &recover).await);
    assert_eq!(fs::read_to_string(&bait).unwrap(), "not the node's");
    let rotate = |address| format!("--endpoints {address} --token {recovery} auth key rotate admin");
    site.failure(&rotate(other.client_address()), "unknown").await;
    let token = token_in(&site.answer(&rotate(node.client_address())).await);

    site.failure("scope create acme", "rotated").await;
    site.answer(&format!("--token {token} scope create acme")).await;
    let events = site.client(0, &site.credentials(&token)).list_events(0, 1_000).await.unwrap().events;
    assert!(events.iter().any(|event| event.principal == format!("recovery:node-{}", node.id)), "{events:?}");
    let export = site.directory.path().join("export");
    site.answer(&format!("--token {token} events export -o {}", export.display())).await;
    assert_eq!(site.json(&format!("verify {}", export.display())).await["verifies"], true);

    // The first token is still in the configuration.
    site.cluster.nodes[follower].kill();
    site.cluster.start_node(follower);
    let old = site.client(follower, &site.credentials(&site.token));
    assert_eq!(code_of(&old.status(false, true).await.unwrap_err()), Code::Unauthenticated);
}

#[tokio::test(flavor = "multi_thread")]
async fn contexts_keep_tokens_in_a_file_that_only_its_owner_can_read() {
    let mut site = Provisioned::write(1).await;
    site.start().await;
    site.init().await;
    for secret in ["admin.toml", "ca.key", "node1/node.key"] {
        assert_eq!(mode(&site.file(secret)), 0o600, "{secret}");
    }
    let token = token_in(&site.answer("auth key create grafana --role viewer --scope /").await);
    let (address, ca) = (site.cluster.nodes[0].client_address(), site.file("ca.pem"));
    site.answer(&format!(
        "context set viewer --endpoints {address} --ca-cert {} --token {token}",
        ca.display()
    ))
    .await;
    assert_eq!(mode(&site.file("admin.toml")), 0o600);
    assert_eq!(site.json("auth whoami").await["principal"], "admin");
    assert_eq!(site.json("--context viewer auth whoami").await["principal"], "grafana");
    site.answer("context use viewer").await;
    assert_eq!(site.json("auth whoami").await["principal"], "grafana");
    let listed = site.answer("context list").await + &site.json("context list").await.to_string();
    assert!(listed.contains("viewer") && !listed.contains("qrt_"), "{listed}");

    // The same node under a name that the context does not have.
    let elsewhere = address.replace("127.0.0.1", "localhost");
    site.failure(&format!("--endpoints {elsewhere} --ca-cert {} auth whoami", ca.display()), "needs a token")
        .await;

    fs::set_permissions(site.file("admin.toml"), Permissions::from_mode(0o640)).unwrap();
    assert_eq!(site.failure(&format!("--endpoints {address} auth whoami"), "chmod 600").await.code, Some(2));
}

/// Run as anonymous there, the command would take effect again when it is retried at another node.
#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_has_missed_the_start_of_authentication_takes_no_token_for_anonymous() {
    let mut cluster = Cluster::form(Settings { sections: HTTP, ..Settings::default() }).await;
    let behind = cluster.follower().await;
    cluster.nodes[behind].kill();
    let made = Api::of(&cluster.nodes[(behind + 1) % 3]).ok("InitAuth", json!({"keep_open": true})).await;
    cluster.nodes.iter_mut().filter(|node| node.is_up()).for_each(crate::harness::Node::kill);
    cluster.start_node(behind);
    cluster.nodes[behind].told().await;
    let admin = Api::of(&cluster.nodes[behind]).with(text(&made["token"]));
    let answer = admin.call("CreateScope", json!({"path": "acme"})).await;
    assert!(answer.body.to_string().contains("cannot tell who the caller is"), "{answer:?}");
}
