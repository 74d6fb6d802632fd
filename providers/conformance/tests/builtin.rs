//! Further rules for every provider of this crate that calls an API. They are not part of
//! [`crate::conformance::check`], because they depend on code that other crates need not use.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use serde_json::Value;

use super::super::server::{Behavior, FakeServer, HOST, LIMITS, repeated};
use super::{Sample, samples::samples};
use crate::tests::mock::contact_list;
use crate::{
    Answer, BoxFuture, Http, HttpError, Notes, PROVIDERS, Query, Reply, Request, ResolveError,
};

/// Passes requests on, and keeps them as text.
#[derive(Debug)]
struct Recorder(FakeServer, Arc<Mutex<String>>);

impl Http for Recorder {
    fn send(&self, request: Request) -> BoxFuture<'_, Result<Reply, HttpError>> {
        let mut text = self.1.lock().unwrap();
        text.push_str(&repeated(&request));
        self.0.send(request)
    }
}

/// Resolves the sample's query with `keys` added. Returns the outcome and the requests.
async fn resolve(sample: &Sample, keys: &str) -> (Result<Answer, ResolveError>, String) {
    let (server, requests) = (FakeServer::new(sample, Behavior::Good), Arc::default());
    let io = server
        .io(sample)
        .with_http(Recorder(server, Arc::clone(&requests)));
    let query = Query::parse(&format!("{} {keys}", sample.query)).unwrap();
    let outcome = crate::resolve_within(&query, &io, &LIMITS).await;
    (outcome, requests.lock().unwrap().clone())
}

async fn addresses(sample: &Sample) -> Result<Vec<String>, String> {
    let (outcome, _) = resolve(sample, &format!("endpoint=http://{HOST}")).await;
    outcome
        .map(|answer| contact_list(&answer))
        .map_err(|error| error.to_string())
}

/// What a provider makes of its recorded responses; empty if it has none.
pub(crate) async fn recorded_instances(provider: &str) -> Vec<crate::Instance> {
    let mut instances = Vec::new();
    for sample in samples(provider).into_iter().filter(Sample::has_pages) {
        let (outcome, _) = resolve(&sample, &format!("endpoint=http://{HOST}")).await;
        instances.extend(
            outcome
                .unwrap()
                .seen
                .into_iter()
                .map(|(instance, _)| instance),
        );
    }
    instances
}

/// The samples that have successful responses, with their queries.
fn all() -> impl Iterator<Item = (Sample, Query)> {
    let samples = PROVIDERS
        .iter()
        .flat_map(|provider| samples(provider.name()));
    samples.filter(Sample::has_pages).map(|sample| {
        let query = Query::parse(&sample.query).unwrap();
        (sample, query)
    })
}

/// Changes every JSON response of a sample.
fn edited(sample: &Sample, edit: fn(&mut Value)) -> Sample {
    let mut sample = sample.clone();
    for (_, body) in &mut sample.pages {
        if let Ok(mut json) = serde_json::from_str(body) {
            edit(&mut json);
            *body = json.to_string();
        }
    }
    sample
}

#[tokio::test(start_paused = true)]
async fn malformed_record_does_not_drop_others() {
    fn edit(json: &mut Value) {
        match json {
            Value::Array(records) if records.iter().any(Value::is_object) => records.push(7.into()),
            Value::Object(fields) => fields.values_mut().for_each(edit),
            _ => {}
        }
    }
    // Azure's SDK parses its lists of machines. An odd record makes such a list a gap.
    for (sample, query) in all().filter(|(_, query)| query.provider() != "azure") {
        let wanted = addresses(&sample).await;
        assert_eq!(addresses(&edited(&sample, edit)).await, wanted, "{query}");
    }
}

#[tokio::test(start_paused = true)]
async fn skipped_record_is_a_gap() {
    let list = r#"[{"ID":"a","Address":"10.0.0.1","Port":1},{"ID":7}]"#;
    let sample = Sample::of("provider=nomad service=a").page("/a", list);
    let answer = resolve(&sample, "").await.0.unwrap();
    assert_eq!(contact_list(&answer), ["10.0.0.1:1"]);
    assert_eq!(
        answer.gaps[0].part,
        "record 2 of a response to read the service"
    );
}

#[tokio::test(start_paused = true)]
async fn machine_in_an_unknown_state_is_kept() {
    fn edit(json: &mut Value) {
        let running = [
            "running",
            "active",
            "started",
            "powered_on",
            "powerstate/running",
        ];
        match json {
            Value::String(state) if running.contains(&&*state.to_lowercase()) => {
                *state = if state.contains('/') {
                    "PowerState/unknown"
                } else {
                    "unknown"
                }
                .to_owned();
            }
            Value::Array(items) => items.iter_mut().for_each(edit),
            Value::Object(fields) => fields.values_mut().for_each(edit),
            _ => {}
        }
    }
    // AWS and Google filter by state themselves, and have no unknown one.
    for (sample, query) in all().filter(|(_, query)| !["aws", "gce"].contains(&query.provider())) {
        let wanted = addresses(&sample).await;
        assert_eq!(addresses(&edited(&sample, edit)).await, wanted, "{query}");
    }
}

/// The labels of the machines that the sample's answer keeps, and of those that are starting.
async fn kept_and_starting(sample: &Sample) -> (BTreeSet<String>, BTreeSet<String>) {
    let answer = resolve(sample, &format!("endpoint=http://{HOST}")).await.0;
    let answer = answer.unwrap();
    let instances = answer.seen.iter().map(|(instance, _)| instance);
    let kept = instances.filter(|instance| instance.dropped.is_none());
    let starting = answer.starting(&Notes::default());
    (
        kept.map(crate::Instance::label).collect(),
        starting.iter().map(|one| one.instance.label()).collect(),
    )
}

#[tokio::test(start_paused = true)]
async fn starting_machine_is_reported_if_the_query_asks_for_it() {
    /// A provider, the text that shows a running machine, what replaces it while one starts, and once it is off.
    type Row = (
        &'static str,
        &'static str,
        &'static [&'static str],
        &'static str,
    );
    #[rustfmt::skip]
    let rows: &[Row] = &[
        ("aliyun", "Running", &["Pending", "Starting"], "Stopped"),
        ("aws", "running", &["pending"], "terminated"),
        ("azure", "running", &["starting"], "deallocated"),
        ("digitalocean", "active", &["new"], "off"),
        ("exoscale", "running", &["starting"], "stopped"),
        ("gce", "RUNNING", &["PENDING", "PROVISIONING", "STAGING", "REPAIRING"], "TERMINATED"),
        ("hetzner", "running", &["initializing", "starting", "rebuilding"], "off"),
        ("ibm", "running", &["pending", "starting", "restarting"], "failed"),
        ("k8s", "Running", &["Pending"], "Failed"),
        ("linode", "running", &["provisioning", "booting", "busy", "rebooting"], "offline"),
        ("oci", "RUNNING", &["PROVISIONING", "STARTING"], "TERMINATED"),
        ("os", "ACTIVE", &["BUILD", "REBOOT", "HARD_REBOOT", "REVERT_RESIZE"], "ERROR"),
        ("proxmox", r#"running","tags"#, &[], r#"stopped","tags"#),
        ("scaleway", "running", &["starting"], "stopped"),
        ("tencentcloud", "RUNNING", &["PENDING", "STARTING", "REBOOTING"], "LAUNCH_FAILED"),
        ("upcloud", "started", &["maintenance"], "stopped"),
        ("vsphere", "POWERED_ON", &[], "POWERED_OFF"),
        ("vultr", "running", &["pending"], "stopped"),
    ];
    for (sample, query) in all() {
        let provider = query.provider();
        // These list addresses, not machines.
        if ["http", "nomad"].contains(&provider) {
            continue;
        }
        let row = rows.iter().find(|row| row.0 == provider);
        let (_, running, states, off) = row.unwrap_or_else(|| panic!("{provider} has no row"));
        let with = |old: &str, new: &str| {
            let mut sample = sample.clone();
            for (_, body) in &mut sample.pages {
                *body = body.replace(old, new);
            }
            sample
        };
        let (starting, stopped) = if query.value("service") == Some("ecs") {
            let last_status = |state| format!(r#""lastStatus": "{state}""#);
            let pending = with(&last_status("RUNNING"), &last_status("PENDING"));
            (vec![pending], with("RUNNING", "STOPPED"))
        } else if states.is_empty() {
            // A hypervisor calls a machine running at once, but knows no address of it yet.
            (vec![with("10.0.0.1", "169.254.0.1")], with(running, off))
        } else {
            let all = states.iter().map(|state| with(running, state));
            (all.collect(), with(running, off))
        };
        let (kept, already) = kept_and_starting(&sample).await;
        assert!(!kept.is_subset(&already), "{query}");
        for sample in &starting {
            let (_, found) = kept_and_starting(sample).await;
            // The recorded pods include one that is not ready, and so is not kept.
            let more = usize::from(provider == "k8s");
            let wanted = &kept | &already;
            assert!(found.is_superset(&wanted), "{query}: {found:?} {wanted:?}");
            assert!(found.len() <= wanted.len() + more, "{query}: {found:?}");
        }
        let (_, found) = kept_and_starting(&stopped).await;
        assert!(found.is_subset(&already), "{query}: {found:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn credentials_in_the_string_are_not_mixed_with_variables() {
    for (mut sample, query) in all() {
        let provider = crate::find(query.provider(), PROVIDERS).unwrap();
        let keys = || provider.keys().iter().copied().flatten();
        if !keys().any(|key| key.secret && query.has(key.name)) {
            continue;
        }
        let logins = keys().filter(|key| {
            key.secret
                || ["key_id", "client_id", "credential_id"]
                    .iter()
                    .any(|id| key.name.ends_with(id))
                || query.has(key.name)
        });
        for variable in logins.flat_map(crate::Key::variables) {
            sample = sample.variable(variable, "from-a-variable");
        }
        let (outcome, requests) = resolve(&sample, &format!("endpoint=http://{HOST}")).await;
        assert!(
            outcome.is_ok() && !requests.contains("from-a-variable"),
            "{query}: {requests}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn vendor_variables_set_the_endpoint_and_the_certificates() {
    let rows = [
        ("aliyun", "ECS_ENDPOINT"),
        ("digitalocean", "DIGITALOCEAN_API_URL"),
        ("linode", "LINODE_URL"),
        ("nomad", "NOMAD_ADDR"),
        ("scaleway", "SCW_API_URL"),
        ("scaleway", "SCW_COMPUTE_API"),
    ];
    for (name, variable) in rows {
        let (_, requests) = resolve(&samples(name).remove(0).variable(variable, "mock"), "").await;
        assert!(
            requests.starts_with(r#"{"message":"https://mock/"#),
            "{variable}: {requests}"
        );
    }
    for (name, variable) in [
        ("linode", "LINODE_CA"),
        ("nomad", "NOMAD_CACERT"),
        ("os", "OS_CACERT"),
    ] {
        let error = addresses(&samples(name).remove(0).variable(variable, "/no.pem")).await;
        assert!(error.unwrap_err().contains("/no.pem"), "{variable}");
    }
}
