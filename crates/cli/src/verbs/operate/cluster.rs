//! The verbs of the cluster: its nodes, who they are to each other, how far each has come.
//!
//! Knows nothing of what the ledger holds.

use clap::{Args, Subcommand};
use quorate_client::v1;
use quorate_ledger::value::version::OLDEST_SERVED;

use super::{health, new_node, provision, replace, settings, upgrade};
use crate::call::context::Context;
use crate::call::failure::Failure;
use crate::render::output::{or_dash, table, text_or_dash};

/// Enough of a digest for a person to compare.
const DIGEST_SHOWN: usize = 12;

#[derive(Debug, Subcommand)]
pub enum ClusterCommand {
    /// Write a CA, certificates, configurations and credentials for a secured cluster; needs no node
    New(provision::NewArgs),
    /// Write the configuration and the certificate of a node that joins or replaces a member; needs no node
    NewNode(new_node::NewNodeArgs),
    /// Issue the certificate of a node, or renew it; needs no node
    Certificate(provision::CertificateArgs),
    /// Form the cluster from the members in the configuration of the node asked: once, on one node
    Init {
        /// Start at this cluster version instead of the newest, so that an older release can take over
        #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
        cluster_version: Option<u32>,
    },
    /// Show the nodes with their roles and replication progress
    Status {
        /// Also show the digest of each node's state, which is equal at equal revisions; each node reads its whole state
        #[arg(long, overrides_with = "no_digest")]
        digest: bool,
        /// Leave out the digests (the default)
        #[arg(long)]
        no_digest: bool,
    },
    /// Check the cluster: exits with 0 if it is healthy, 5 if it serves with a problem, and 1 if it does not serve
    Health,
    /// Show the cluster settings, or change those that are given
    Settings(settings::SettingsArgs),
    /// Add a node as a learner, which does not vote
    Add(AddArgs),
    /// Promote a learner to a voter, once it has caught up
    Promote(NodeArgs),
    /// Remove a node permanently; its id must never be reused
    Remove(NodeArgs),
    /// Swap a running new node in for a member: add it, promote it, and remove the member
    Replace(replace::ReplaceArgs),
    /// Give a member new addresses, once it runs there with its data
    Move(MoveArgs),
    /// List the members and their addresses, as the node asked knows them
    Members,
    /// Transfer leadership to a node
    Transfer(NodeArgs),
    /// Make the node asked take a snapshot now
    Snapshot,
    /// Raise the cluster version once every member supports it; older releases cannot come back afterwards
    Upgrade(upgrade::UpgradeArgs),
}

#[derive(Debug, Args)]
pub struct AddArgs {
    /// Never used in this cluster before
    #[arg(long, value_name = "N")]
    node_id: u64,
    /// host:port for clients
    #[arg(long, value_name = "HOST:PORT")]
    client_address: String,
    /// host:port for the other nodes
    #[arg(long, value_name = "HOST:PORT")]
    peer_address: String,
}

#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("addresses").required(true).multiple(true))]
pub struct MoveArgs {
    /// The id of the node
    #[arg(value_name = "NODE")]
    node_id: u64,
    /// The new host:port for clients
    #[arg(long, value_name = "HOST:PORT", group = "addresses")]
    client_address: Option<String>,
    /// The new host:port for the other nodes
    #[arg(long, value_name = "HOST:PORT", group = "addresses")]
    peer_address: Option<String>,
    /// Do not wait for voters that are down; only if the process at the old address is certainly gone
    #[arg(long)]
    force: bool,
}

impl MoveArgs {
    async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let request = v1::MoveNodeRequest {
            node_id: self.node_id,
            client_address: self.client_address.unwrap_or_default(),
            peer_address: self.peer_address.unwrap_or_default(),
            force: self.force,
        };
        let response = context.client.move_node(request).await?;
        Ok(context.output.show(&response, |response| {
            let v1::Member { node_id, client_address, peer_address, .. } =
                response.member.clone().unwrap_or_default();
            format!("moved: node {node_id} to {client_address} for clients and {peer_address} for peers")
        })?)
    }
}

#[derive(Debug, Args)]
pub struct NodeArgs {
    /// The id of the node
    #[arg(value_name = "NODE")]
    node_id: u64,
}

impl ClusterCommand {
    pub(crate) fn has_request_id(&self) -> bool {
        matches!(self, Self::Settings(arguments) if arguments.has_request_id())
    }

    /// Whether the node asked reads or writes its whole state, or waits for an election or for other members.
    pub(crate) fn is_long(&self) -> bool {
        matches!(
            self,
            Self::Status { digest: true, .. }
                | Self::Snapshot
                | Self::Init { .. }
                | Self::Move(_)
                | Self::Upgrade(_)
        )
    }

    pub(crate) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let client = &context.client;
        let (response, done) = match self {
            Self::New(arguments) => return arguments.run(context.output),
            Self::Certificate(arguments) => return arguments.run(context.output),
            Self::NewNode(arguments) => return arguments.run(context.output),
            Self::Health => return health::run(context).await,
            Self::Replace(arguments) => return Box::pin(arguments.run(context)).await,
            Self::Init { cluster_version } => {
                let response = client.initialize_at(cluster_version.unwrap_or(0)).await?;
                context.output.show(&response, formed)?;
                return Ok(());
            }
            Self::Status { digest, .. } => {
                let response = client.status(digest, false).await?;
                let newest = settings::newest(&response.nodes);
                let idempotency = newest.and_then(|node| node.idempotency.as_ref());
                let windows = idempotency.map(settings::windows).unwrap_or_default();
                context.output.show(&response, |response| {
                    nodes(&response.nodes) + &windows + &storage(&response.nodes)
                })?;
                let mut warnings: Vec<_> =
                    idempotency.iter().flat_map(|status| status.warnings.clone()).collect();
                for bound in newest.iter().flat_map(|node| &node.bounds) {
                    if !bound.warning.is_empty() && !warnings.contains(&bound.warning) {
                        warnings.push(bound.warning.clone());
                    }
                }
                for node in &response.nodes {
                    let id = node.member.as_ref().map_or(0, |member| member.node_id);
                    let own =
                        node.security_warnings.iter().chain([&node.disk_warning]).filter(|it| !it.is_empty());
                    warnings.extend(own.map(|warning| format!("node {id}: {warning}")));
                }
                warnings.iter().for_each(|warning| context.output.note(&format!("warning: {warning}")));
                let mut answering = response.nodes.iter().filter(|node| node.role() != v1::Role::Unreachable);
                if answering.all(|node| node.no_backup) {
                    context.output.note("warning: this cluster has no backup schedule; give its nodes a [backup] section, see docs/operations/backup.md");
                }
                if let Some(hint) = quorum_hint(&response.nodes).or_else(|| upgrade_hint(&response.nodes)) {
                    context.output.note(&hint);
                }
                return Ok(());
            }
            Self::Add(AddArgs { node_id, client_address, peer_address }) => {
                let member = v1::Member { node_id, client_address, peer_address, ..Default::default() };
                (client.add_node(member).await?, format!("added: node {node_id}, without a vote"))
            }
            Self::Promote(NodeArgs { node_id }) => {
                (client.promote_node(node_id).await?, format!("promoted: node {node_id} has a vote"))
            }
            Self::Remove(NodeArgs { node_id }) => {
                (client.remove_node(node_id).await?, format!("removed: node {node_id}"))
            }
            Self::Settings(arguments) => return arguments.run(context).await,
            Self::Move(arguments) => return arguments.run(context).await,
            Self::Members => {
                let response = client.list_members(v1::ListMembersRequest {}).await?;
                context.output.show(&response, members)?;
                if response.members.is_empty() {
                    context
                        .output
                        .note("the node asked belongs to no cluster yet; see: quorate cluster status");
                }
                return Ok(());
            }
            Self::Transfer(NodeArgs { node_id }) => {
                (client.transfer_leadership(node_id).await?, format!("transferred: to node {node_id}"))
            }
            Self::Upgrade(arguments) => return arguments.run(context).await,
            Self::Snapshot => {
                let response = client.take_snapshot().await?;
                context.output.show(&response, |response| {
                    format!(
                        "taken: a snapshot on node {} at log index {}",
                        response.node_id, response.snapshot_index
                    )
                })?;
                return Ok(());
            }
        };
        context.output.show(&response, |_| done)?;
        Ok(())
    }
}

fn formed(response: &v1::InitializeResponse) -> String {
    let members: Vec<String> = response.members.iter().map(|member| member.node_id.to_string()).collect();
    format!("formed: a cluster of nodes {}", members.join(", "))
}

fn members(response: &v1::ListMembersResponse) -> String {
    let row = |member: &v1::Member| {
        vec![member.node_id.to_string(), member.client_address.clone(), member.peer_address.clone()]
    };
    table(&["#node", "client address", "peer address"], response.members.iter().map(row))
}

/// Why the cluster decides nothing, if the statuses show it.
fn quorum_hint(nodes: &[v1::NodeStatus]) -> Option<String> {
    let answering = || nodes.iter().filter(|node| node.role() != v1::Role::Unreachable);
    if answering().all(|node| node.term == 0) {
        return Some(
            "the cluster has not been formed; when all members run: quorate cluster init".to_owned(),
        );
    }
    let voters = answering().filter(|node| node.voter).count();
    let silent = nodes.iter().filter(|node| node.voter).count() - voters;
    if silent == 0 || voters > silent {
        let leader = answering().filter(|node| node.role() == v1::Role::Leader).max_by_key(|node| node.term);
        let is_lost =
            leader.map_or_else(|| answering().any(|node| node.quorum_lost), |leader| leader.quorum_lost);
        return is_lost.then(|| {
            "there is no quorum, so nothing is decided; the problems above have the cause".to_owned()
        });
    }
    Some(format!(
        "{silent} of {} voters do not answer, so there is no quorum; nothing is decided until more of them run",
        voters + silent
    ))
}

fn upgrade_hint(nodes: &[v1::NodeStatus]) -> Option<String> {
    let current = nodes.iter().map(|node| node.cluster_version).max()?;
    let supported = nodes.iter().map(|node| node.max_cluster_version).min()?;
    let is_formed = nodes.iter().any(|node| node.role() == v1::Role::Leader);
    // Without `--to`, the node that is asked takes the newest version of its own release.
    let is_mixed = nodes.iter().any(|node| node.max_cluster_version > supported);
    let to = if is_mixed { format!(" --to {supported}") } else { String::new() };
    if is_formed && current < OLDEST_SERVED && supported >= OLDEST_SERVED {
        return Some(format!(
            "warning: the cluster is at version {current} and takes no commands until you run: quorate cluster upgrade{to}"
        ));
    }
    (is_formed && supported > current).then(|| {
        format!(
            "every member supports cluster version {supported}; to use it, run: quorate cluster upgrade{to}"
        )
    })
}

fn nodes(nodes: &[v1::NodeStatus]) -> String {
    let headers = [
        "#node",
        "address",
        "role",
        "#term",
        "#revision",
        "#applied",
        "#last log",
        "#lag",
        "#snapshot",
        "#free MiB",
        "digest",
        "#version",
        "#supports",
        "release",
        "problem",
    ];
    // One that was cut off may think that it still leads, at an older term.
    let leaders = nodes.iter().filter(|node| node.role() == v1::Role::Leader);
    let leader = leaders.max_by_key(|node| node.term);
    table(&headers, nodes.iter().map(|node| node_row(node, leader, &problems(node, nodes))))
}

/// The archive and the disks that are filling up, below the table of nodes.
fn storage(nodes: &[v1::NodeStatus]) -> String {
    let archive = nodes
        .iter()
        .filter_map(|node| node.archived_revision)
        .max()
        .map(|last| format!("\narchive: up to revision {last}"));
    let disks = nodes.iter().filter_map(|node| {
        let (id, left) = (node.member.as_ref()?.node_id, quorate_describe::span_text(node.disk_full_in_ms?));
        Some(format!("\ndisk of node {id}: down to its reserve in {left} at this rate"))
    });
    archive.into_iter().chain(disks).collect()
}

/// With the problems of its links, but for those to nodes whose own rows say that they are unreachable.
pub(super) fn problems(node: &v1::NodeStatus, all: &[v1::NodeStatus]) -> String {
    let unreachable = all.iter().filter(|node| node.role() == v1::Role::Unreachable);
    let is_told =
        |id| unreachable.clone().any(|node| node.member.as_ref().is_some_and(|it| it.node_id == id));
    let links =
        node.link_problems.iter().filter(|link| !is_told(link.node_id)).map(|link| link.problem.as_str());
    let all = [node.problem.as_str()].into_iter().chain(links).filter(|problem| !problem.is_empty());
    all.collect::<Vec<_>>().join("; ")
}

fn node_row(node: &v1::NodeStatus, leader: Option<&v1::NodeStatus>, problems: &str) -> Vec<String> {
    let member = node.member.as_ref();
    // Of a node that does not answer nothing is known, and zeros would say otherwise.
    let known = (node.role() != v1::Role::Unreachable).then_some(node);
    let lag = known.zip(leader).map(|(node, leader)| leader.applied_index.saturating_sub(node.applied_index));
    let digest = node.digest.get(..DIGEST_SHOWN).unwrap_or(&node.digest);
    vec![
        or_dash(member.map(|member| member.node_id)),
        or_dash(member.map(|member| &member.client_address)),
        role(node).to_owned(),
        or_dash(known.map(|node| node.term)),
        or_dash(known.map(|node| node.revision)),
        or_dash(known.map(|node| node.applied_index)),
        or_dash(known.map(|node| node.last_log_index)),
        or_dash(lag),
        or_dash(known.map(|node| node.snapshot_index)),
        or_dash(known.map(|node| node.disk_free_bytes >> 20)),
        text_or_dash(digest),
        or_dash(Some(node.cluster_version).filter(|version| *version > 0)),
        or_dash(Some(node.max_cluster_version).filter(|version| *version > 0)),
        // One word, so that the columns stay where scripts expect them.
        text_or_dash(format!("{}+{}", node.version, node.commit).trim_end_matches('+')),
        text_or_dash(problems),
    ]
}

fn role(node: &v1::NodeStatus) -> &'static str {
    match node.role() {
        v1::Role::Unspecified => "-",
        v1::Role::Leader => "leader",
        v1::Role::Follower => "follower",
        v1::Role::Candidate => "candidate",
        v1::Role::Learner => "learner",
        v1::Role::Unreachable => "unreachable",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(node_id: u64, role: v1::Role, term: u64, applied_index: u64) -> v1::NodeStatus {
        v1::NodeStatus {
            member: Some(v1::Member {
                node_id,
                client_address: format!("host{node_id}:7101"),
                ..Default::default()
            }),
            role: role.into(),
            term,
            applied_index,
            last_log_index: applied_index,
            disk_free_bytes: 5 << 30,
            ..Default::default()
        }
    }

    /// The words of one row; no cell but the last is more than one word.
    fn row(text: &str, number: usize) -> Vec<&str> {
        text.lines().nth(number).expect("a row").split_whitespace().collect()
    }

    #[test]
    fn a_follower_shows_how_far_it_is_behind_the_leader_of_the_highest_term() {
        let all = [
            node(1, v1::Role::Leader, 3, 90),
            node(2, v1::Role::Leader, 4, 120),
            node(3, v1::Role::Follower, 4, 117),
        ];
        let text = nodes(&all);
        assert_eq!(row(&text, 1)[7], "30");
        assert_eq!(row(&text, 2)[7], "0");
        assert_eq!(row(&text, 3).join(" "), "3 host3:7101 follower 4 0 117 117 3 0 5120 - - - - -");
    }

    #[test]
    fn a_node_that_does_not_answer_shows_its_problem_and_no_numbers() {
        let mut gone = node(2, v1::Role::Unreachable, 0, 0);
        gone.problem = "no answer within 1s".into();
        let text = nodes(&[node(1, v1::Role::Leader, 3, 90), gone]);
        assert_eq!(row(&text, 2)[2..11], ["unreachable", "-", "-", "-", "-", "-", "-", "-", "-"]);
        assert!(text.ends_with("no answer within 1s"), "{text}");
    }

    #[test]
    fn a_broken_link_is_shown_unless_the_other_node_is_unreachable_anyway() {
        let link = |node_id| v1::LinkProblem { node_id, problem: format!("cannot reach node {node_id}") };
        let one =
            v1::NodeStatus { link_problems: vec![link(2), link(3)], ..node(1, v1::Role::Leader, 3, 90) };
        let text = nodes(&[one, node(2, v1::Role::Follower, 3, 90), node(3, v1::Role::Unreachable, 0, 0)]);
        assert!(text.contains("cannot reach node 2") && !text.contains("cannot reach node 3"), "{text}");
    }

    #[test]
    fn an_upgrade_is_suggested_only_when_every_member_supports_it() {
        let at = |role, cluster_version, max_cluster_version| v1::NodeStatus {
            cluster_version,
            max_cluster_version,
            ..node(1, role, 3, 90)
        };
        let old = upgrade_hint(&[at(v1::Role::Leader, 14, 17)]).expect("a warning");
        assert!(old.ends_with("takes no commands until you run: quorate cluster upgrade"), "{old}");
        let leader = at(v1::Role::Leader, 16, 17);
        assert_eq!(row(&nodes(std::slice::from_ref(&leader)), 1)[11..13], ["16", "17"]);
        let hint = |other| upgrade_hint(&[leader.clone(), other]);
        assert!(hint(at(v1::Role::Follower, 16, 17)).is_some_and(|hint| hint.contains("version 17")));
        assert!(hint(at(v1::Role::Follower, 16, 18)).is_some_and(|hint| hint.ends_with("--to 17")));
        assert_eq!(hint(at(v1::Role::Follower, 16, 16)), None);
        assert_eq!(hint(at(v1::Role::Follower, 17, 17)), None);
        assert_eq!(hint(at(v1::Role::Unreachable, 0, 0)), None);
    }

    #[test]
    fn a_digest_is_cut_for_people() {
        let mut one = node(1, v1::Role::Leader, 3, 90);
        one.digest = "0123456789abcdef".into();
        assert_eq!(row(&nodes(&[one]), 1)[10], "0123456789ab");
    }
}
