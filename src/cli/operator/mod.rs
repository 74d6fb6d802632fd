//! `operator`: commands for raft and autopilot.

mod abandon;
mod acknowledge_loss;
mod autopilot;
mod limits;
mod list_peers;
mod peers;
mod recover;
mod usage;

use super::{Failure, World};

#[derive(Debug, clap::Subcommand)]
pub(super) enum Operator {
    /// Show and change the raft configuration
    #[command(subcommand, arg_required_else_help = true)]
    Raft(Raft),
    /// Show and change autopilot's settings, and show server health
    #[command(subcommand, arg_required_else_help = true)]
    Autopilot(Autopilot),
    /// Abandon a bootstrap that cannot finish
    #[command(subcommand, arg_required_else_help = true)]
    Bootstrap(Bootstrap),
    /// Show catalog usage statistics
    #[command(subcommand, arg_required_else_help = true)]
    Usage(Usage),
    /// Show who uses the servers, and set the quota and the limits of callers
    #[command(subcommand, arg_required_else_help = true)]
    Limits(Limits),
}

#[derive(Debug, clap::Subcommand)]
pub(super) enum Limits {
    Show(limits::Show),
    Set(limits::Set),
}

#[derive(Debug, clap::Subcommand)]
pub(super) enum Usage {
    Instances(usage::Instances),
}

#[derive(Debug, clap::Subcommand)]
pub(super) enum Raft {
    ListPeers(list_peers::ListPeers),
    RemovePeer(peers::RemovePeer),
    TransferLeader(peers::TransferLeader),
    Recover(recover::Recover),
    AcknowledgeLoss(acknowledge_loss::AcknowledgeLoss),
}

#[derive(Debug, clap::Subcommand)]
pub(super) enum Autopilot {
    GetConfig(autopilot::GetConfig),
    SetConfig(autopilot::SetConfig),
    State(autopilot::State),
}

#[derive(Debug, clap::Subcommand)]
pub(super) enum Bootstrap {
    Abandon(abandon::Abandon),
}

impl Operator {
    pub(super) async fn run(self, world: &mut World) -> Result<(), Failure> {
        match self {
            Self::Raft(Raft::ListPeers(list)) => list.run(world).await,
            Self::Raft(Raft::RemovePeer(remove)) => remove.run(world).await,
            Self::Raft(Raft::TransferLeader(transfer)) => transfer.run(world).await,
            Self::Raft(Raft::Recover(recover)) => recover.run(world).await,
            Self::Raft(Raft::AcknowledgeLoss(acknowledge)) => acknowledge.run(world).await,
            Self::Autopilot(Autopilot::GetConfig(get)) => get.run(world).await,
            Self::Autopilot(Autopilot::SetConfig(set)) => set.run(world).await,
            Self::Autopilot(Autopilot::State(state)) => state.run(world).await,
            Self::Usage(Usage::Instances(instances)) => instances.run(world).await,
            Self::Limits(Limits::Show(show)) => show.run(world).await,
            Self::Limits(Limits::Set(set)) => set.run(world).await,
            Self::Bootstrap(Bootstrap::Abandon(abandon)) => abandon.run(world).await,
        }
    }
}
