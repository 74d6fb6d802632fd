//! Admits a node. A request passes these steps:
//!
//! 1. `serve` reads it, and sends it on to the leader, through `relay` if need be.
//! 2. [`Admissions::enrol`] checks its `form`, verifies its proof, and lets [`decide`](crate::decide) decide.
//! 3. One [`Admission`] goes into the log.
//! 4. `certificate` builds the reply.

mod certificate;
pub(crate) mod form;
mod joiners;
mod name_conflicts;
mod platform;
mod refusals;
mod relay;
mod repeats;
mod room;
mod serve;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use data_encoding::HEXLOWER;
use quorate_api::enrolment::Operation;
use quorate_api::login::Failure;
use quorate_base::acl::{self, ApiCaller, Body, Level, Object, Resource};
use quorate_base::host::{Clock, LogLimiter, lock};
use quorate_base::log::info;
use quorate_base::tls::{Tls, sha256};
use quorate_base::types::{Announcement, Health, JoinTokenText, MemberStatus, NodeId, NodeName};
use quorate_directory::Directory;
use quorate_gossip::Gossip;
use quorate_raft::Raft;
use quorate_state::enrolment::{Admission, Basis, Change, Contact, ContactStatus, Method, refusal};
use quorate_state::{Applied, SERF_HEALTH};
use tokio::sync::Semaphore;
use tokio::time::Instant;

use crate::backoff::Returns;
use crate::decide::{Admitted, Candidate, Claim, Holder, Lists, Origin, Refusal, Rule, Step};
use crate::inventory::{Reader, Turn};
use crate::message::{Caller, Proof, Request};
use crate::node_ca::NodeCas;
use crate::nodes::JOINING_MS;
use crate::policy::Policies;
use crate::remedy::{self, not_enabled};
use crate::response::Reply;
use crate::rules::{Denial, refused};
use crate::trust::{server_cas, token_keys};
use crate::{Nodes, Policy, Server};
use form::check_form;
use refusals::Refusals;
use repeats::{Repeats, Run};
use room::make_room;

pub(crate) use certificate::NodeRegistry;
pub use joiners::Joiners;
pub(crate) use platform::Verdict;
pub(crate) use serve::TIMEOUT;

/// Admits nodes and signs their certificates.
#[derive(Debug)]
pub struct Admissions {
    policy: Arc<Policies>,
    raft: Raft,
    gossip: Gossip,
    clock: Arc<Clock>,
    tls: Tls,
    directory: Directory,
    nodes: Arc<Nodes>,
    cas: Arc<NodeCas>,
    joiners: Arc<Joiners>,
    connections: Semaphore,
    next_turn: Mutex<Instant>,
    returns: Mutex<Returns>,
    repeats: Mutex<Repeats>,
    log_limiter: Mutex<LogLimiter<String>>,
    refused_nodes: Mutex<Refusals>,
}

impl Admissions {
    #[expect(
        clippy::too_many_arguments,
        reason = "one for each handle that it uses"
    )]
    pub(crate) fn new(
        policy: Arc<Policies>,
        raft: Raft,
        gossip: Gossip,
        clock: Arc<Clock>,
        tls: Tls,
        directory: Directory,
        nodes: Arc<Nodes>,
        cas: Arc<NodeCas>,
        joiners: Arc<Joiners>,
    ) -> Self {
        Self {
            policy,
            raft,
            gossip,
            clock,
            tls,
            directory,
            nodes,
            cas,
            joiners,
            connections: Semaphore::new(serve::CONNECTIONS_MAX),
            next_turn: Mutex::new(Instant::now()),
            returns: Mutex::default(),
            repeats: Mutex::default(),
            log_limiter: Mutex::default(),
            refused_nodes: Mutex::default(),
        }
    }

    async fn enrol(
        &self,
        server: &impl Server,
        request: &Request,
        challenge: &[u8; 32],
        caller: &Caller,
    ) -> Result<Reply, Denial> {
        check_form(request, challenge, &self.tls.server_name())
            .map_err(|error| refused(error.to_string()))?;
        let run = Run::of(request, caller);
        if let Some(run) = &run {
            lock(&self.repeats).take_turn(run)?;
        }
        let decided = Box::pin(self.decide(server, request, challenge, caller)).await;
        if let Some(run) = run {
            lock(&self.repeats).note(run, decided.as_ref().err());
        }
        let admission = decided?;
        self.end_name_conflict(server, caller).await;
        let state = self.raft.shared_state();
        let is_new = !admission.replaced.is_empty()
            || state.enrolment().record(request.name.as_str()).is_none();
        let change = self.change_for(server, admission, request, caller)?;
        let ca = self.cas.active_ca(server).await?;
        self.commit(server, change).await?;
        if is_new {
            info!(target: "agent.server", member = %request.name, "node enrolled");
        }
        self.grant(request, &ca)
    }

    async fn commit(&self, server: &impl Server, change: Change) -> Result<(), Denial> {
        match self.nodes.change(server, change).await? {
            Applied::Refused(reason) => Err(refused(reason)),
            _ => Ok(()),
        }
    }

    /// Verifies the proof, reads the lists that the decision asks for, and frees names on its way.
    async fn decide(
        &self,
        server: &impl Server,
        request: &Request,
        challenge: &[u8; 32],
        caller: &Caller,
    ) -> Result<Admission, Denial> {
        let policy = self.policy.current();
        let state = self.raft.shared_state();
        let granted = state.granted(request.name.as_str()).cloned();
        let candidate = Candidate {
            name: &request.name,
            key: &request.public_key,
            address: caller.addr.ip().to_canonical(),
            former_key: caller.former_key.as_deref(),
            former_name: caller.former_name.as_ref(),
            granted: &granted.unwrap_or_default(),
            has_met_owner: self.has_met_owner(request),
            has_owner_left: !state.has_node(request.name.as_str()),
            origin: self.joiners.origin(request),
            now_ms: self.clock.now_ms(),
        };
        let holder = |name: &NodeName| self.holder(name, request, caller);
        let refuse = |refusal: &Refusal| remedy::refuse(refusal, request, caller, &policy);
        // Before the proof, because the client's group is in the data that is yet to be restored.
        if candidate.origin == (Origin::Predecessor { may_follow: false }) {
            return Err(refuse(&Refusal::ClientsHeld));
        }
        let mut lists = Lists::new();
        let mut turns = BTreeMap::<String, Turn>::new();
        let is_renewal = {
            let situation = policy.situation(&state, &lists, &holder);
            // Before the proof, because a rule would offer a new name once its platform calls it otherwise.
            situation.check_keys(&candidate).map_err(|it| refuse(&it))?;
            situation.renewable(&candidate).is_some()
        };
        let claim = self.verify(server, request, challenge, is_renewal).await?;
        loop {
            let state = self.raft.shared_state();
            let decided = policy
                .situation(&state, &lists, &holder)
                .admit(&candidate, claim.as_ref());
            let refusal = match decided {
                Ok(_) if self.nodes.is_server(request.name.as_str()) => {
                    let remedy = "Set another `node_name` on the client, and restart it.";
                    return Err(refused("a server has this name").with_remedy(remedy));
                }
                Ok(Step::Admit(admission)) => {
                    self.check_rule_is_unchanged(&policy, &admission)?;
                    return Ok(admission);
                }
                Ok(Step::FreeName(freeing)) => {
                    let member = freeing.record.name.clone();
                    self.commit(server, freeing.into()).await?;
                    info!(target: "agent.server", %member, "a record has given up its name");
                    continue;
                }
                Err(refusal) => refusal,
            };
            let Refusal::NoList(group) = &refusal else {
                if refusal.awaits_name() {
                    self.end_name_conflict(server, caller).await;
                } else if refusal == Refusal::Stored(refusal::NAME_IN_USE) {
                    self.note_name_conflict(server, request).await;
                }
                let depends_on_list =
                    matches!(refusal, Refusal::Unmet { .. } | Refusal::OwnerRuns { .. });
                let next_list = turns.values().map(|turn| turn.next_in).max();
                let retry_after = if depends_on_list { next_list } else { None };
                return Err(Denial {
                    retry_after,
                    ..refuse(&refusal)
                });
            };
            let inventory = policy.rules.token_group(group);
            let inventory = inventory.ok_or_else(|| refuse(&refusal))?;
            if let Some(turn) = turns.get(group) {
                return Err(remedy::no_list(inventory, turn));
            }
            let reader = Reader::Joiner(candidate.address, request.node_id);
            let turn = inventory.ask(reader, &self.directory).await;
            lists.insert(group.clone(), turn.list.clone().unwrap_or_default());
            turns.insert(group.clone(), turn);
        }
    }

    /// A lookup can take seconds. If the group is narrowed or deleted meanwhile, the command that did so has
    /// not seen this node.
    fn check_rule_is_unchanged(&self, used: &Policy, decided: &Admission) -> Result<(), Failure> {
        let now = self.policy.current();
        let method = &decided.record.method;
        let is_unchanged = now.rule_set.of(method) == used.rule_set.of(method);
        if is_unchanged {
            Ok(())
        } else {
            Err(rules_changed())
        }
    }

    /// The inner error is that of a token which does not work. An enrolled node may not need one.
    async fn verify(
        &self,
        server: &impl Server,
        request: &Request,
        challenge: &[u8; 32],
        is_renewal: bool,
    ) -> Result<Result<Claim, Refusal>, Denial> {
        let name = request.name.as_str();
        let policy = self.policy.current();
        let admitted = match &request.proof {
            Proof::AclToken(token) if policy.settings.auto_encrypt.allow_tls => {
                let rights = server.authorize(&ApiCaller::with_token(token))?;
                let verdict = rights.require(Resource::Node, Level::Write, name);
                let remedy = format!("Give {name} an agent token that may write its node.");
                verdict.map_err(|denial| refused(denial.to_string()).with_remedy(remedy))?;
                Admitted::new(Method::AutoEncrypt, String::new())
            }
            Proof::AclToken(_) => return Err(not_enabled("auto_encrypt.allow_tls")),
            Proof::Platform {
                name: platform,
                bearer,
            } => {
                let proof = Operation::Verify {
                    platform: platform.clone(),
                    bearer: bearer.as_str().into(),
                    challenge: HEXLOWER.encode(challenge),
                    name: name.to_owned(),
                };
                let verdict = self.verify_anywhere(server, proof).await;
                verdict.map_err(|denial| self.with_time_to_return(denial))?
            }
            Proof::IntroToken(jwt) if !is_renewal => policy.rules.check_intro(jwt, name).await?,
            Proof::IntroToken(_) | Proof::Key => return Ok(Err(Refusal::NoToken)),
            Proof::JoinToken(secret) => {
                return Ok(self.rule_of_token(secret, name, &policy).map(Claim::from));
            }
        };
        let rule = policy
            .rule_set
            .of(&admitted.method)
            .ok_or_else(rules_changed)?
            .clone();
        Ok(Ok(Claim { rule, admitted }))
    }

    fn rule_of_token(
        &self,
        secret: &[u8; 32],
        name: &str,
        policy: &Policy,
    ) -> Result<Rule, Refusal> {
        let digest = sha256(secret);
        let state = self.raft.shared_state();
        if let Some(rule) = policy.rule_set.of_token(&digest) {
            return Ok(rule.clone());
        }
        let mut keys = token_keys(&self.tls, digest).into_iter();
        let key = keys.find(|key| state.enrolment().has_token(key));
        if key.is_none() && !JoinTokenText::is_marked(secret) {
            return Err(Refusal::UnknownToken(digest));
        }
        if !policy.settings.secure_join.allow_tokens {
            return Err(Refusal::Stored(refusal::TOKENS_OFF));
        }
        let key = key.ok_or(Refusal::Stored(refusal::TOKEN_UNKNOWN))?;
        let verdict = state
            .enrolment()
            .check_token(&key, name, self.clock.now_ms());
        verdict.map_err(Refusal::Stored)?;
        let rights = state.granted_by(&key).cloned().unwrap_or_default();
        Ok(Rule::of_join_token(key, rights))
    }

    /// The change that carries a decision out.
    fn change_for(
        &self,
        server: &impl Server,
        mut admission: Admission,
        request: &Request,
        caller: &Caller,
    ) -> Result<Change, Denial> {
        let state = self.raft.shared_state();
        let policy = self.policy.current();
        let holder = |name: &NodeName| self.holder(name, request, caller);
        let record = &admission.record;
        let basis = admission.basis;
        let now_ms = record.renewed_ms;
        let has_token = record.method != Method::AutoEncrypt
            && server.authorize(&ApiCaller::default())?.is_enforced();
        if has_token {
            let datacenter = self.gossip.own().datacenter.to_string();
            let links = policy
                .rule_set
                .first_links(&state, record, basis, &datacenter);
            admission.token = Some(node_token(request, links, now_ms));
        }
        admission.is_name_in_use = holder(&request.name) == Holder::Other;
        if admission.replaced.is_empty()
            && state.enrolment().record(request.name.as_str()).is_none()
        {
            admission.replaced = make_room(state.enrolment(), record, holder);
        }
        // A stranger must not be able to fill the log with refusals.
        if let Err(reason) = state
            .enrolment()
            .without(&admission.replaced)
            .check(&admission)
        {
            let stored = Refusal::Stored(reason);
            return Err(remedy::refuse(&stored, request, caller, &policy));
        }
        admission.server_cas = Some(server_cas(&self.tls));
        let earlier = state.contact(request.name.as_str());
        let checked_ms = (basis != Basis::Record).then_some(now_ms);
        admission.contact = Some(contact(request, caller, earlier, checked_ms));
        admission.node_id = Some(request.node_id);
        Ok(admission.into())
    }

    /// The name under which a renamed machine can go on, because its join token is spent. A copy of a
    /// running machine gets none.
    fn former_name(&self, request: &Request, caller: &Caller) -> Option<NodeName> {
        let state = self.raft.shared_state();
        let former = state
            .enrolment()
            .with_key_or_instance(caller.former_key.as_ref()?, "")
            .next()?;
        let is_free = self.holder(&former.name, request, caller) == Holder::Nobody;
        let is_valid = former.method == Method::JoinToken
            && !former.is_revoked
            && self.policy.current().settings.secure_join.allow_tokens;
        (is_free && is_valid).then(|| former.name.clone())
    }

    fn holder(&self, name: &NodeName, request: &Request, caller: &Caller) -> Holder {
        let named = self.gossip.named(name.as_str());
        let state = self.raft.shared_state();
        let record = state.enrolment().record(name.as_str());
        // With `auto_encrypt` the joiner has the gossip key, and needs no enrolment to be a member.
        let is_weak = matches!(request.proof, Proof::AclToken(_))
            && record.is_none_or(|it| it.method == Method::AutoEncrypt);
        // The catalog shows the node id to many, while the generation is that of one process.
        let is_joiner = |info: &Announcement| {
            let is_process = caller.generation == Some(info.generation);
            info.node_id == request.node_id && info.server().is_none() && (is_process || is_weak)
        };
        let alive = || named.iter().filter(|it| it.status == MemberStatus::Alive);
        // An external node has no agent, and gossip may not know a new or a healthy node yet.
        let is_unlisted =
            named.iter().all(|member| state.has_lost_name(&member.info)) && !is_weak && {
                let now_ms = self.clock.now_ms();
                let has_failed = state.health(name.as_str(), SERF_HEALTH) == Some(Health::Critical);
                let id = state.node_id(name.as_str());
                !has_failed && id.is_some_and(|id| id != request.node_id)
                    || record.is_some_and(|node| now_ms.abs_diff(node.renewed_ms) < JOINING_MS)
            };
        let is_other = |info| !is_joiner(info) && !state.has_lost_name(info);
        if is_unlisted || alive().any(|member| is_other(&member.info)) {
            Holder::Other
        } else if alive().any(|member| is_joiner(&member.info)) {
            Holder::Joiner
        } else {
            Holder::Nobody
        }
    }
}

fn rules_changed() -> Failure {
    Failure::Unavailable("the rules were changed meanwhile".to_owned())
}

/// What a request shows of its node. `checked_ms` is `None` for a renewal by the key alone.
fn contact(
    request: &Request,
    caller: &Caller,
    earlier: Option<&Contact>,
    checked_ms: Option<u64>,
) -> Contact {
    let address = caller.addr.ip().to_canonical();
    let token = match &request.proof {
        Proof::JoinToken(secret) => Some(sha256(secret)),
        _ => None,
    };
    let is_unchanged = earlier.is_some_and(|earlier| {
        (earlier.address, earlier.token) == (address, token)
            && earlier.standing != ContactStatus::Unchecked
            && !caller.wants_review
    });
    Contact {
        address,
        advertised: caller.advertised(),
        token,
        standing: if checked_ms.is_some() || is_unchanged {
            ContactStatus::Checked
        } else {
            ContactStatus::Unchecked
        },
        checked_ms: checked_ms.or_else(|| earlier?.checked_ms),
    }
}

fn node_token(request: &Request, links: acl::Links, now_ms: u64) -> Object {
    let uuid = || NodeId::random(rand::random()).to_string();
    let token = acl::Token {
        secret: uuid().as_str().into(),
        links,
        is_local: true,
        created: now_ms.saturating_mul(1_000_000),
        ..acl::Token::default()
    };
    let description = format!("Agent token of the enrolled node {}", request.name);
    Object::new(&uuid(), &description, Body::Token(token))
}
