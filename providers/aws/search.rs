//! The search of one region, which EC2 and ECS carry out in their own ways.

use super::account::Account;
use super::settings::Settings;
use super::transport::Transport;

/// Everything needed to search one region.
#[derive(Debug, Clone)]
pub(super) struct RegionSearch<'a> {
    pub(super) account: &'a Account,
    pub(super) settings: &'a Settings,
    pub(super) region: &'a str,
    pub(super) transport: Transport,
}
