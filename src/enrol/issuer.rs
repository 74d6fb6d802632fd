//! Builds and connects the parts of the server's side of enrolment, and passes each operation to its part.

use std::sync::Arc;
use std::time::Duration;

use quorate_api::NodeError;
use quorate_api::enrolment::Operation;
use quorate_autojoin::bootstrap::Predecessors;
use quorate_base::host::{Clock, sleep_to_tick};
use quorate_base::log::{debug, warn};
use quorate_base::tls::{self, Tls};
use quorate_directory::Directory;
use quorate_gossip::Gossip;
use quorate_raft::{Freshness, Raft};
use quorate_state::enrolment::{Admission, Digest, Record};
use tokio::sync::watch;

use crate::admin::NodeAdmin;
use crate::admin::tokens::JoinTokens;
use crate::admission::NodeRegistry;
use crate::answer::Answer;
use crate::node_ca::NodeCas;
use crate::policy::Policies;
use crate::rights::Alignment;
use crate::trust::{has_other_cas, server_cas};
use crate::{
    Admissions, Groups, Joiners, Majority, Nodes, Policy, Reviews, Rights, Rotation, Server,
};

const INTERVAL: Duration = Duration::from_secs(1);

/// The server's side of enrolment. Each part owns its state, and no part knows the issuer.
#[derive(Debug)]
pub struct Issuer {
    pub admissions: Arc<Admissions>,
    pub joiners: Arc<Joiners>,
    pub groups: Arc<Groups>,
    pub reviews: Arc<Reviews>,
    pub rotation: Rotation,
    pub rights: Rights,
    pub majority: Arc<Majority>,
    pub nodes: Arc<Nodes>,
    pub tls: Tls,
    cas: Arc<NodeCas>,
    admin: NodeAdmin,
    tokens: JoinTokens,
    policy: Arc<Policies>,
    raft: Raft,
    gossip: Gossip,
}

impl Issuer {
    /// Creates the issuer. If the settings admit nodes, `tls` accepts them from now on.
    pub fn new(
        policy: Policy,
        directory: Directory,
        raft: Raft,
        gossip: Gossip,
        clock: Arc<Clock>,
        tls: Tls,
        predecessors: watch::Receiver<Predecessors>,
    ) -> Result<Arc<Self>, tls::TlsError> {
        let policy = Arc::new(Policies::new(policy, raft.clone()));
        let nodes = Arc::new(Nodes::new(raft.clone(), gossip.clone(), Arc::clone(&clock)));
        let cas = Arc::new(NodeCas::new(
            raft.clone(),
            Arc::clone(&clock),
            Arc::clone(&nodes),
        ));
        let joiners = Arc::new(Joiners::new(gossip.clone(), predecessors));
        let majority = Arc::new(Majority::new(
            Arc::clone(&policy),
            raft.clone(),
            gossip.clone(),
            tls.clone(),
        ));
        let admissions = Arc::new(Admissions::new(
            Arc::clone(&policy),
            raft.clone(),
            gossip.clone(),
            Arc::clone(&clock),
            tls.clone(),
            directory.clone(),
            Arc::clone(&nodes),
            Arc::clone(&cas),
            Arc::clone(&joiners),
        ));
        let groups = Arc::new(Groups::new(
            Arc::clone(&policy),
            raft.clone(),
            gossip.clone(),
            tls.clone(),
            directory.clone(),
            Arc::clone(&nodes),
        ));
        let reviews = Arc::new(Reviews::new(
            Arc::clone(&policy),
            raft.clone(),
            gossip.clone(),
            Arc::clone(&clock),
            directory,
            Arc::clone(&nodes),
            Arc::clone(&majority),
        ));
        let rotation = Rotation::new(
            raft.clone(),
            gossip.clone(),
            tls.clone(),
            Arc::clone(&nodes),
            Arc::clone(&cas),
            Arc::clone(&groups),
        );
        let rights = Rights::new(
            Arc::clone(&policy),
            raft.clone(),
            gossip.clone(),
            Arc::clone(&nodes),
        );
        let admin = NodeAdmin::new(
            Arc::clone(&policy),
            raft.clone(),
            gossip.clone(),
            Arc::clone(&clock),
            tls.clone(),
            Arc::clone(&nodes),
            Arc::clone(&admissions),
            Arc::clone(&reviews),
        );
        let tokens = JoinTokens::new(
            Arc::clone(&policy),
            raft.clone(),
            clock,
            tls.clone(),
            Arc::clone(&nodes),
        );
        let issuer = Arc::new(Self {
            admissions,
            joiners,
            groups,
            reviews,
            rotation,
            rights,
            majority,
            nodes,
            tls,
            cas,
            admin,
            tokens,
            policy,
            raft,
            gossip,
        });
        issuer.admit_nodes()?;
        // Weak, because gossip must not keep raft alive.
        let weak = Arc::downgrade(&issuer);
        issuer
            .gossip
            .set_name_owners(move |name| weak.upgrade()?.raft.shared_state().enrolled_id(name));
        Ok(issuer)
    }

    /// Applies reloaded settings to all further enrolments and renewals.
    pub fn reload(&self, files: Policy) {
        let before = self.policy.current();
        self.policy.reload(files);
        self.rights.note_reload(&before);
        if let Err(error) = self.admit_nodes() {
            warn!(target: "agent.server", %error, "cannot accept enrolments");
        }
    }

    fn admit_nodes(&self) -> Result<(), tls::TlsError> {
        if !self.policy.of_files().enrols() {
            return Ok(());
        }
        let registry = NodeRegistry(Arc::downgrade(&self.admissions));
        self.tls.admit_nodes(Arc::new(registry))
    }

    /// Runs until the agent stops.
    pub async fn run(&self, server: &impl Server) {
        tokio::join!(
            self.run_duties(server),
            Box::pin(self.reviews.run(server)),
            self.groups.load_plugins()
        );
    }

    #[expect(clippy::infinite_loop, reason = "the agent's stop cancels the task")]
    async fn run_duties(&self, server: &impl Server) {
        let settings = || {
            let rules = self.policy.current().settings.secure_join.rules.clone();
            (server_cas(&self.tls), rules)
        };
        let mut announced = settings();
        let mut aligned = Alignment::default();
        loop {
            sleep_to_tick(INTERVAL).await;
            let current = settings();
            if self.nodes.take_news() || current != announced {
                announced = current;
                self.gossip.announce_again();
            }
            let is_leader = self.raft.view().borrow().is_leader;
            if is_leader && let Err(error) = self.nodes.deregister_revoked(server).await {
                debug!(target: "agent.server", %error, "cannot deregister a revoked node, will retry");
            }
            if let Err(error) = self.rotation.keep_server_chain(server, is_leader).await {
                debug!(target: "agent.server", %error, "cannot record a rotation, will retry");
            }
            let has_majority = self.majority.compare_settings(server, is_leader).await;
            if !is_leader || !has_majority {
                aligned = Alignment::default();
            } else if let Err(error) = self.rights.align_tokens(server, &mut aligned).await {
                debug!(target: "agent.server", %error, "cannot update a node's rights, will retry");
            }
        }
    }

    /// Carries out an operation. The caller has checked the permission.
    ///
    /// # Errors
    /// `NoLeader` if nothing was done because this server is not the leader.
    #[expect(clippy::cognitive_complexity, reason = "one arm for each operation")]
    pub async fn operate(
        &self,
        server: &impl Server,
        operation: &Operation,
    ) -> Result<Answer, NodeError> {
        self.check_leadership(operation).await?;
        let Self {
            admissions,
            groups,
            rotation,
            admin,
            tokens,
            ..
        } = self;
        Ok(match operation {
            Operation::Verify { .. } => Answer::Verdict(admissions.verify_here(operation).await),
            Operation::Relay(relayed) => {
                Answer::Relayed(Box::pin(admissions.answer_relayed(server, relayed)).await?)
            }

            Operation::Groups => Answer::Groups(groups.list()),
            Operation::Admit(name, edit) => {
                Answer::AdmittedGroup(Box::pin(groups.admit(server, name, edit)).await?)
            }
            Operation::DeleteGroup(name) => {
                Answer::DeletedGroup(groups.delete(server, name).await?)
            }

            Operation::Status => Answer::Status(rotation.status()),
            Operation::Stages => Answer::Status(rotation.servers_status()),
            Operation::Stage => Answer::Stage(rotation.tell_stage()),
            Operation::ConfirmReview => Answer::Flag(rotation.confirm_review(server).await?),

            Operation::Roots => {
                let cluster = self.gossip.own().cluster.unwrap_or_default();
                Answer::Roots(self.cas.roots(server, cluster).await?)
            }
            Operation::RotateCa => self.cas.rotate(server).await?.into(),
            Operation::Digests => Answer::Digests(self.majority.digests()),
            Operation::HasOtherCas(name, cas) => Answer::Flag(self.should_renew(name, cas)),
            Operation::GettingKeys(names) => {
                let getting = names.iter().filter(|name| self.nodes.gives_keys_to(name));
                Answer::Names(getting.cloned().collect())
            }

            Operation::Nodes => Answer::Nodes(admin.list()),
            Operation::Revoke(name) => admin.revoke(server, name).await?.into(),
            Operation::RevokeName(name) => admin.revoke_name(server, name).await?.into(),
            Operation::FreeName(name) => {
                Answer::Name(admin.free(server, name, Admission::freeing).await?)
            }
            Operation::FreeMachine(name) => {
                let freeing = |old: &Record| Some(Admission::freeing_machine(old));
                Answer::Name(admin.free(server, name, freeing).await?)
            }
            Operation::Forget(name) => admin.forget(server, name).await?.into(),
            Operation::ForgetGone => Answer::Names(admin.forget_gone(server).await?),

            Operation::Tokens => Answer::Tokens(tokens.list()),
            Operation::DeleteToken(id) => tokens.delete(server, id).await?.into(),
            Operation::CreateToken {
                ttl,
                uses,
                name,
                is_prefix,
            }
            | Operation::CreateGrantingToken {
                ttl,
                uses,
                name,
                is_prefix,
                ..
            } => {
                let rights = operation.rights().cloned().unwrap_or_default();
                let created = tokens.create(server, *ttl, *uses, name, *is_prefix, rights);
                Answer::Token(created.await?)
            }
        })
    }

    async fn check_leadership(&self, operation: &Operation) -> Result<(), NodeError> {
        match operation {
            // Any server can list the CAs, so that programs start without a leader.
            Operation::Roots if !self.cas.cas().is_empty() => Ok(()),
            Operation::Stage | Operation::Digests | Operation::Verify { .. } => Ok(()),
            _ => {
                let barrier = self.raft.read_barrier(Freshness::Lease).await;
                barrier.map(drop).map_err(|_no_leader| NodeError::NoLeader)
            }
        }
    }

    /// `held` are the CAs that the node has.
    fn should_renew(&self, name: &str, held: &[Digest]) -> bool {
        has_other_cas(
            &self.raft.shared_state(),
            name,
            held,
            &server_cas(&self.tls),
        ) || self.rights.is_rule_uncertain(name)
            || self.admin.needs_contact(name)
    }
}
