//! What each agent reports to the leader, and the summary that `/v1/operator/fleet` returns (ADR 66).

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_base::types::{
    FleetInterval, ListedWarning, NodeId, NodeName, Reason, Stage, WarningCode,
};
use serde::{Deserialize, Serialize};

/// How often an agent repeats an unchanged report.
pub const REPORT_INTERVAL: FleetInterval = FleetInterval {
    least: Duration::from_secs(10),
    per_second: 100,
};
/// How long a member that has left is named: long enough to notice that a restart has failed.
pub const LEFT_SHOWN_FOR: Duration = Duration::from_mins(10);
/// Maximum number of warnings in a report.
const WARNINGS_MAX: usize = 32;
/// Maximum size of a warning's line or advice, and of all those of a report.
const TEXT_BYTES_MAX: usize = 1_500;
const REPORT_BYTES_MAX: usize = 8_000;
/// Replaces a code that this version does not know.
const OTHER_CODE: &str = "other";
/// How many nodes of a group are named.
const NAMES_MAX: usize = 3;

/// The warnings of one agent, and the reason if it is not ready.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeReport {
    pub node_id: NodeId,
    pub name: NodeName,
    /// A report says nothing about a later process of that node.
    pub generation: u64,
    pub warnings: Vec<ListedWarning>,
}

impl NodeReport {
    /// Whether the agent is not ready for a cause that keeps it out of gossip, but may leave it the
    /// server port. The servers have warnings of their own about those that they refuse.
    pub fn is_cut_off(&self) -> bool {
        const CAUSES: [WarningCode; 3] = [
            WarningCode::NotQuorate,
            WarningCode::AddressGone,
            WarningCode::AddressUnreachable,
        ];
        let Some(first) = self.warnings.first() else {
            return false;
        };
        match first.code.parse() {
            Ok(
                Reason::Credentials
                | Reason::TlsMismatch
                | Reason::ClusterConflict
                | Reason::WrongDatacenter
                | Reason::NameConflict
                | Reason::NodeIdConflict,
            ) => false,
            Ok(Reason::NoServers) => true,
            Ok(reason) => matches!(reason.stage(), Stage::Finding | Stage::Refused),
            Err(_no_reason) => CAUSES.iter().any(|cause| cause.as_str() == first.code),
        }
    }

    /// Cuts the report down to its limits, and to one warning for each known code.
    pub fn bounded(self) -> Self {
        let mut bytes_left = REPORT_BYTES_MAX;
        let mut warnings: Vec<ListedWarning> = Vec::new();
        for warning in self.warnings.iter().take(WARNINGS_MAX) {
            let code = known_code(&warning.code);
            if warnings.iter().all(|earlier| earlier.code != code) {
                warnings.push(ListedWarning {
                    code: code.to_owned(),
                    line: shorten(&warning.line, &mut bytes_left),
                    advice: shorten(&warning.advice, &mut bytes_left),
                });
            }
        }
        Self { warnings, ..self }
    }
}

/// Codes become labels of a metric, so a node must not invent them.
fn known_code(code: &str) -> &'static str {
    let warnings = WarningCode::ALL.iter().map(|code| code.as_str());
    let mut all = warnings.chain(Reason::ALL.iter().map(|reason| reason.code()));
    all.find(|known| *known == code).unwrap_or(OTHER_CODE)
}

fn shorten(text: &str, bytes_left: &mut usize) -> String {
    let (kept, rest) = text.split_at(text.floor_char_boundary(TEXT_BYTES_MAX.min(*bytes_left)));
    *bytes_left -= kept.len();
    [kept, if rest.is_empty() { "" } else { "..." }].concat()
}

/// The leader's summary, and the members that the answering agent has lately seen leave.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct FleetOverview {
    #[serde(flatten)]
    pub running: Fleet,
    #[serde(default)]
    pub left: NodeCount,
    #[serde(default)]
    pub notes: Vec<WarningGroup>,
}

/// The running agents that a caller may read.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Fleet {
    pub agents: usize,
    /// The number of agents for each version.
    pub versions: BTreeMap<String, usize>,
    /// The agents without a current report.
    pub unknown: NodeCount,
    pub warnings: Vec<WarningGroup>,
    /// Whether ACLs hide further agents.
    pub filtered: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct NodeCount {
    pub count: usize,
    /// The first few names.
    pub nodes: Vec<String>,
}

impl NodeCount {
    pub fn add(&mut self, node: &str) {
        self.count += 1;
        add_name(&mut self.nodes, node);
    }
}

/// The agents that report one code. The texts are those of the first.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct WarningGroup {
    pub code: String,
    pub count: usize,
    /// The first few names.
    pub nodes: Vec<String>,
    pub message: String,
    pub hint: String,
}

impl Fleet {
    /// Removes the notes, which travel among the warnings, and returns them.
    pub fn take_notes(&mut self) -> Vec<WarningGroup> {
        let is_note = |group: &mut WarningGroup| {
            let mut codes = WarningCode::ALL.iter();
            codes.any(|code| code.is_note() && code.as_str() == group.code)
        };
        self.warnings.extract_if(.., is_note).collect()
    }

    /// Counts an agent. `warnings` is `None` if it has not reported.
    pub fn add(&mut self, node: &str, version: &str, warnings: Option<&[ListedWarning]>) {
        self.agents += 1;
        *self.versions.entry(version.to_owned()).or_default() += 1;
        match warnings {
            Some(warnings) => self.add_warnings(node, warnings),
            None => self.unknown.add(node),
        }
    }

    /// Adds warnings without counting their agent, which is no running member.
    pub fn add_warnings(&mut self, node: &str, warnings: &[ListedWarning]) {
        for warning in warnings {
            let mut groups = self.warnings.iter_mut();
            if let Some(group) = groups.find(|group| group.code == warning.code) {
                group.count += 1;
                add_name(&mut group.nodes, node);
            } else {
                self.warnings.push(WarningGroup {
                    code: warning.code.clone(),
                    count: 1,
                    nodes: vec![node.to_owned()],
                    message: warning.line.clone(),
                    hint: warning.advice.clone(),
                });
            }
        }
    }
}

fn add_name(names: &mut Vec<String>, name: &str) {
    if names.len() < NAMES_MAX {
        names.push(name.to_owned());
    }
}

#[cfg(test)]
mod tests {
    use quorate_base::types::Warning;

    use super::*;

    #[test]
    fn report_is_cut_to_its_limits_and_to_known_codes() {
        let long = Warning::new("€".repeat(9_999), "€".repeat(9_999));
        let codes = WarningCode::ALL.iter();
        let mut warnings: Vec<_> = codes
            .map(|code| ListedWarning::new(*code, long.clone()))
            .collect();
        warnings[0].code = "\"} 1\n".to_owned();
        warnings[1].code = "invented".to_owned();
        let report = NodeReport {
            node_id: NodeId::new(1),
            name: "n1".parse().unwrap(),
            generation: 1,
            warnings,
        };
        let report = report.bounded();
        assert_eq!(report.warnings[0].code, OTHER_CODE);
        assert_eq!(report.warnings.len(), WARNINGS_MAX - 1);
        assert!(postcard::to_allocvec(&report).unwrap().len() < 10_000);
    }

    #[test]
    fn client_is_cut_off_unless_the_servers_know_its_reason_or_have_no_leader() {
        for (code, is_cut_off) in [
            ("address-not-allowed", true),
            ("gossip-key-mismatch", true),
            ("discovery-gaps", true),
            ("no-servers", true),
            ("address-gone", true),
            ("tls-mismatch", false),
            ("no-leader", false),
            ("disk-slow", false),
        ] {
            let report = NodeReport {
                node_id: NodeId::new(1),
                name: "n1".parse().unwrap(),
                generation: 1,
                warnings: vec![ListedWarning {
                    code: code.to_owned(),
                    line: String::new(),
                    advice: String::new(),
                }],
            };
            assert_eq!(report.is_cut_off(), is_cut_off, "{code}");
        }
    }

    #[test]
    fn group_counts_all_agents_but_names_few() {
        let mut fleet = Fleet::default();
        for number in 0..10_000 {
            let name = format!("n{number}");
            let warning = ListedWarning::new(WarningCode::DiskSlow, Warning::new(&name, ""));
            fleet.add(&name, "0.7.0", Some(&[warning]));
        }
        fleet.add("old", "0.6.0", None);
        let [group] = &fleet.warnings[..] else {
            panic!("{fleet:?}")
        };
        assert_eq!((group.count, group.message.as_str()), (10_000, "n0"));
        assert_eq!(group.nodes, ["n0", "n1", "n2"]);
        assert_eq!(fleet.unknown.nodes, ["old"]);
        assert_eq!(fleet.versions["0.6.0"], 1);
    }
}
