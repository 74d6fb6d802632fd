//! `members`: lists the members of the cluster.

use std::net::{IpAddr, SocketAddr};

use quorate_http::{Client, MemberJson};
use regex_lite::Regex;

use super::connect::AgentOptions;
use super::format::{Format, print_json};
use super::live::{Frame, watch};
use super::screen::Part;
use super::table::{columns, width};
use super::{DONE, Failure, NOTHING, World};

/// The names of the member statuses, indexed by the API's numeric status code.
const STATUSES: [&str; 5] = ["none", "alive", "leaving", "left", "failed"];

/// Columns to drop in a narrow terminal, least important first. `Partition` is the same for all
/// members. `Segment` only shows whether the member is a server. The other three rarely differ
/// between members.
const OPTIONAL_COLUMNS: [&str; 5] = ["Partition", "Segment", "Protocol", "DC", "Build"];

/// List the cluster members known to the agent
///
/// If no member matches, it prints nothing, and the exit code is 2.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  quorate members -status='alive|failed' -watch")]
pub(super) struct Members {
    /// Show all tags of each member
    #[arg(long)]
    detailed: bool,

    /// Show members whose status matches: none, alive, leaving, left or failed
    #[arg(long, value_name = "REGEXP", default_value = ".*")]
    status: String,

    /// Show only members that match this expression, such as 'Tags.role == node and Name matches
    /// "^web"'
    #[arg(long, value_name = "EXPRESSION")]
    filter: Option<String>,

    /// Refresh until interrupted; without a terminal, print one line per change
    #[arg(long, conflicts_with = "format")]
    watch: bool,

    /// List the servers of all datacenters, each named NODE.DATACENTER
    #[arg(long)]
    wan: bool,

    /// Consul Enterprise feature: only `_all` is accepted
    #[arg(long, hide = true, default_value = "_all")]
    segment: String,

    #[command(flatten)]
    format: Format,

    #[command(flatten)]
    agent: AgentOptions,
}

impl Members {
    /// Queries the agent and prints a table. Returns the exit code.
    pub(super) async fn run(self, world: &mut World) -> Result<u8, Failure> {
        let status = Regex::new(&self.status)
            .map_err(Failure::context("Failed to compile status regexp"))?;
        let client = self.agent.client(&world.env)?;
        if self.watch {
            let frame = async || self.frame(&client, &status).await;
            return watch(world, frame).await.map(|()| DONE);
        }
        let members = self.fetch(&client, &status).await?;
        if self.format.is_json() {
            print_json(&members, world)?;
        } else if !members.is_empty() {
            world.out.lines(columns(&self.rows(&members)));
        }
        Ok(if members.is_empty() { NOTHING } else { DONE })
    }

    /// The matching members, sorted for display.
    async fn fetch(&self, client: &Client, status: &Regex) -> Result<Vec<MemberJson>, Failure> {
        let mut params = vec![("segment", self.segment.as_str())];
        params.extend(self.wan.then_some(("wan", "1")));
        params.extend(self.filter.as_deref().map(|filter| ("filter", filter)));
        let members: Result<Vec<MemberJson>, _> =
            client.get_json("/v1/agent/members", &params).await;
        let mut members = members.map_err(Failure::context("Error retrieving members"))?;
        members.retain(|member| status.is_match(status_name(member)));
        members.iter_mut().for_each(add_display_tags);
        // Servers come first, because their segment is `<all>` and a client's is `<default>`.
        members
            .sort_by_cached_key(|member| (tag(member, "segment").to_owned(), member.name.clone()));
        Ok(members)
    }

    fn rows(&self, members: &[MemberJson]) -> Vec<Vec<String>> {
        if self.detailed {
            detailed(members)
        } else {
            overview(members)
        }
    }

    /// Fetches the members for one refresh of `-watch`. To track changes, each member is identified
    /// by both its node name and its node id, because a new member may reuse an old member's name.
    async fn frame(&self, client: &Client, status: &Regex) -> Result<Frame, Failure> {
        let members = self.fetch(client, status).await?;
        let rows = self.rows(&members);
        let about = members
            .iter()
            .map(|member| format!("{}  {}", member.name, tag(member, "id")));
        let lines = rows.iter().skip(1).map(|row| row.join("  "));
        let lines = about.zip(lines).collect();
        let parts = vec![self.part(rows)];
        Ok(Frame { parts, lines })
    }

    /// Prepares the table rows for display in a terminal. With `-detailed`, every column is kept,
    /// even in a narrow terminal.
    fn part(&self, rows: Vec<Vec<String>>) -> Part {
        if !self.detailed {
            return Part::Columns {
                rows,
                optional: &OPTIONAL_COLUMNS,
            };
        }
        Part::Text {
            indent: (0..3).map(|column| width(&rows, column) + 2).sum(),
            lines: columns(&rows),
        }
    }
}

/// Adds the `segment` and `ap` (admin partition) tags, so that the output matches `consul members`.
fn add_display_tags(member: &mut MemberJson) {
    let segment = match (tag(member, "role") == "consul", tag(member, "segment")) {
        (true, _) => "<all>",
        (false, "") => "<default>",
        (false, _) => return,
    };
    member.tags.insert("segment".to_owned(), segment.to_owned());
    member.tags.insert("ap".to_owned(), "default".to_owned());
}

fn overview(members: &[MemberJson]) -> Vec<Vec<String>> {
    let head = [
        "Node",
        "Address",
        "Status",
        "Type",
        "Build",
        "Protocol",
        "DC",
        "Partition",
        "Segment",
    ];
    let mut rows = vec![head.map(str::to_owned).to_vec()];
    rows.extend(members.iter().map(|member| {
        let mut row = common_cells(member);
        row.extend(match tag(member, "role") {
            "consul" => role("server", member),
            "node" => role("client", member),
            _ => ["unknown", "", "", "", "", ""].map(str::to_owned),
        });
        row
    }));
    rows
}

fn role(kind: &str, member: &MemberJson) -> [String; 6] {
    let build = match tag(member, "build") {
        "" => "< 0.3",
        build => build.rsplit(':').next().unwrap_or_default(),
    };
    let tag = |name| tag(member, name);
    [
        kind,
        build,
        tag("vsn"),
        tag("dc"),
        tag("ap"),
        tag("segment"),
    ]
    .map(str::to_owned)
}

fn detailed(members: &[MemberJson]) -> Vec<Vec<String>> {
    let head = ["Node", "Address", "Status", "Tags"];
    let mut rows = vec![head.map(str::to_owned).to_vec()];
    rows.extend(members.iter().map(|member| {
        let tags = member
            .tags
            .iter()
            .map(|(name, value)| format!("{name}={value}"));
        let mut row = common_cells(member);
        row.push(tags.collect::<Vec<_>>().join(","));
        row
    }));
    rows
}

fn common_cells(member: &MemberJson) -> Vec<String> {
    let ip: Result<IpAddr, _> = member.addr.parse();
    let address = ip.map_or_else(
        |_not_an_ip| format!("{}:{}", member.addr, member.port),
        |ip| SocketAddr::new(ip, member.port).to_string(),
    );
    vec![member.name.clone(), address, status_name(member).to_owned()]
}

fn status_name(member: &MemberJson) -> &'static str {
    let word = STATUSES.get(usize::from(member.status));
    word.copied().unwrap_or("none")
}

fn tag<'a>(member: &'a MemberJson, name: &str) -> &'a str {
    member.tags.get(name).map_or("", String::as_str)
}
