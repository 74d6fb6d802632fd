//! While clients come and go, a server's memory levels off.
//!
//! Names are reused, so the catalog, the enrolment records and the member list stay level.

use std::io::Write as _;
use std::time::Duration;

use crate::agents::fleet::{Fleet, HOSTS};
use crate::support::{Agent, Net};

/// The variable with the length of the run.
const MINUTES: &str = "QUORATE_CHURN_MINUTES";
/// How many descriptors a server may have more than before the churn: those of the clients that have
/// vanished in the last 30 s, and those of the moment.
const DESCRIPTORS_MORE_MAX: usize = 25;
/// How much a server's peak may rise in the second half, in KiB. It is for the allocator, and does not
/// depend on the length of the run.
const GROWTH_KIB_MAX: u64 = 512;
/// The shortest run. In its first half, the cache of raft's log fills.
const MINUTES_MIN: usize = 50;

/// The memory that no file backs, in KiB, and the open descriptors.
fn measure(server: &Agent) -> (u64, usize) {
    (server.status_kib("RssAnon:"), server.open_descriptors())
}

#[tokio::test]
#[ignore = "needs root and `ip`, and takes an hour: just long"]
async fn oldest_servers_keep_little_memory_and_no_descriptor_for_a_former_client() {
    let name = "oldest_servers_keep_little_memory_and_no_descriptor_for_a_former_client";
    let Some(net) = Net::enter(module_path!(), name, HOSTS) else {
        return;
    };
    let minutes: usize = std::env::var(MINUTES).map_or(60, |text| text.parse().unwrap());
    assert!(
        minutes >= MINUTES_MIN,
        "{MINUTES} must be {MINUTES_MIN} or more"
    );
    let (fleet, servers, steady) = Fleet::start(Some(net)).await;
    let watch = async {
        let (mut rows, mut tick) = (Vec::new(), tokio::time::interval(Duration::from_mins(1)));
        for minute in 0..=minutes {
            tick.tick().await;
            // Any of the three may lead, and clients spread over them.
            let row: Vec<(u64, usize)> = servers[0].iter().map(measure).collect();
            // Standard output would be shown only at the end.
            let line = format!("minute {minute}: (KiB, descriptors) of each server: {row:?}");
            writeln!(std::io::stderr(), "{line}").unwrap();
            rows.push(row);
        }
        rows
    };
    let rows = fleet.during_churn(&steady, watch).await;
    fleet.have_sessions(&servers, &steady).await;
    for (server, (_, at_start)) in rows[0].iter().enumerate() {
        let peak = |rows: &[Vec<(u64, usize)>]| rows.iter().map(|row| row[server].0).max().unwrap();
        let (first_half, all) = (peak(&rows[..=minutes / 2]), peak(&rows));
        assert!(
            all <= first_half + GROWTH_KIB_MAX,
            "server {server} has grown from {first_half} to {all} KiB in the second half"
        );
        let most = rows.iter().map(|row| row[server].1).max().unwrap();
        assert!(
            most <= at_start + DESCRIPTORS_MORE_MAX,
            "server {server} had {at_start} descriptors, and later {most}"
        );
    }
}
