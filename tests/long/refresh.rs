//! All servers move, and twenty clients find them again through each kind of source.

use super::turn;
use crate::agents::forming::refresh::{Away, Kind, all_servers_move};

/// The number of clients.
const CLIENTS: usize = 20;

async fn twenty_clients(kind: Kind) {
    let _turn = turn().await;
    all_servers_move(kind, Away::Short, CLIENTS).await;
}

#[tokio::test]
#[ignore = "takes minutes: just long"]
async fn twenty_clients_find_moved_servers_by_api() {
    twenty_clients(Kind::Api).await;
}

#[tokio::test]
#[ignore = "takes minutes: just long"]
async fn twenty_clients_find_moved_servers_by_dns_name() {
    twenty_clients(Kind::Name).await;
}

#[tokio::test]
#[ignore = "takes minutes: just long"]
async fn twenty_clients_find_moved_servers_by_srv() {
    twenty_clients(Kind::Service).await;
}

#[tokio::test]
#[ignore = "takes minutes: just long"]
async fn twenty_clients_find_moved_servers_by_file() {
    twenty_clients(Kind::File).await;
}

#[tokio::test]
#[ignore = "takes minutes: just long"]
async fn twenty_clients_find_moved_servers_by_static_list() {
    twenty_clients(Kind::List).await;
}
