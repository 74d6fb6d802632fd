//! Controls a Chromium with its own profile, through the debugging protocol over a pipe.

use std::collections::HashMap;
use std::os::unix::fs::MetadataExt as _;
use std::process::Stdio;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tokio::sync::oneshot;

use crate::eventually::PATIENCE;
use crate::tab::Tab;

/// Flags that keep Chromium from contacting any host except the test's agents.
const FLAGS: [&str; 12] = [
    "--headless",
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--disable-dev-shm-usage",
    "--remote-debugging-pipe",
    // The browser's own pages would take two thirds of the CPU time of its start.
    "--no-startup-window",
    "--disable-component-extensions-with-background-pages",
    "--disable-features=WebUIOmniboxPopup,WebUIOmniboxAimPopup,PreloadTopChromeWebUI,InitialWebUI,\
     SpareRendererForSitePerProcess",
];

/// A running browser. It is stopped when dropped.
pub(crate) struct Browser {
    wire: Arc<Wire>,
    _child: Child,
    _profile: TempDir,
}

/// The pipe to Chromium, and the callers that wait for answers.
pub(crate) struct Wire {
    pipe: tokio::sync::Mutex<ChildStdin>,
    waits: Mutex<HashMap<u64, oneshot::Sender<Value>>>,
    tabs: Mutex<HashMap<String, Arc<Tab>>>,
    last: AtomicU64,
}

impl Browser {
    pub(crate) fn start() -> Self {
        Self::with(&[])
    }

    /// Starts a browser with more flags.
    pub(crate) fn with(flags: &[&str]) -> Self {
        let profile = tempfile::tempdir().unwrap();
        // Chromium uses the file descriptors 3 and 4.
        let mut words = Command::new("sh");
        words.args([
            "-c",
            "exec \"$0\" \"$@\" 3<&0 4>&1 </dev/null >/dev/null 2>&1",
        ]);
        if std::fs::metadata("/proc/self").unwrap().uid() == 0 {
            // As root, Chromium starts only without its sandbox. It would also raise the priority of
            // its threads, and take the CPU from the agents.
            words.args([
                "setpriv",
                "--bounding-set=-sys_nice",
                "--inh-caps=-sys_nice",
            ]);
            words.arg(program()).arg("--no-sandbox");
        } else {
            words.arg(program());
        }
        words.args(FLAGS).args(flags);
        words.arg(format!("--user-data-dir={}", profile.path().display()));
        let piped = words.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = piped.kill_on_drop(true).spawn().unwrap();
        let wire = Arc::new(Wire {
            pipe: tokio::sync::Mutex::new(child.stdin.take().unwrap()),
            waits: Mutex::default(),
            tabs: Mutex::default(),
            last: AtomicU64::default(),
        });
        tokio::spawn(listen(child.stdout.take().unwrap(), Arc::clone(&wire)));
        Self {
            wire,
            _child: child,
            _profile: profile,
        }
    }

    /// Opens an empty tab.
    pub(crate) async fn tab(&self) -> Arc<Tab> {
        let made = json!({"url": "about:blank"});
        let made = self.wire.call("", "Target.createTarget", made).await;
        let attach = json!({"targetId": made["targetId"], "flatten": true});
        let attached = self.wire.call("", "Target.attachToTarget", attach).await;
        let session = attached["sessionId"].as_str().unwrap().to_owned();
        let tab = Arc::new(Tab::new(session.clone(), Arc::clone(&self.wire)));
        let known = Arc::clone(&tab);
        self.wire.tabs.lock().unwrap().insert(session, known);
        for area in ["Runtime", "Page", "Network", "Log"] {
            tab.call(&format!("{area}.enable"), json!({})).await;
        }
        tab
    }
}

impl Drop for Browser {
    /// Debian starts Chromium through a script, and killing that leaves the browser running. It
    /// ends when its pipe closes, which the tabs would prevent, because they and the wire hold each
    /// other.
    fn drop(&mut self) {
        if let Ok(mut tabs) = self.wire.tabs.lock() {
            tabs.clear();
        }
    }
}

impl Wire {
    /// Sends a command and returns its result.
    pub(crate) async fn call(&self, session: &str, method: &str, params: Value) -> Value {
        let answer = self.try_call(session, method, params).await;
        answer.unwrap_or_else(|error| panic!("{method}: {error}"))
    }

    /// Like `call`, but returns the browser's errors.
    pub(crate) async fn try_call(
        &self,
        session: &str,
        method: &str,
        params: Value,
    ) -> Result<Value, String> {
        let id = self.last.fetch_add(1, Ordering::Relaxed) + 1;
        let mut message = json!({"id": id, "method": method, "params": params});
        if !session.is_empty() {
            message["sessionId"] = session.into();
        }
        let (answer, answered) = oneshot::channel();
        self.waits.lock().unwrap().insert(id, answer);
        let mut bytes = message.to_string().into_bytes();
        bytes.push(0);
        self.pipe.lock().await.write_all(&bytes).await.unwrap();
        let answer = tokio::time::timeout(PATIENCE, answered).await;
        let mut answer = answer
            .unwrap_or_else(|_| panic!("the browser did not answer: {method}"))
            .unwrap_or_else(|_| panic!("the browser ended: {method}"));
        match answer.get("error") {
            Some(error) => Err(error.to_string()),
            None => Ok(answer["result"].take()),
        }
    }
}

/// Dispatches the browser's messages until it exits.
async fn listen(from: ChildStdout, wire: Arc<Wire>) {
    let mut from = BufReader::new(from);
    let mut message = Vec::new();
    while let Ok(1..) = from.read_until(0, &mut message).await {
        message.pop();
        let output: Value = serde_json::from_slice(&message).unwrap();
        message.clear();
        if let Some(id) = output["id"].as_u64() {
            if let Some(waits) = wire.waits.lock().unwrap().remove(&id) {
                // The caller may have given up.
                let _heard = waits.send(output);
            }
            continue;
        }
        let session = output["sessionId"].as_str().unwrap_or_default();
        let tab = wire.tabs.lock().unwrap().get(session).cloned();
        if let Some(tab) = tab {
            tokio::spawn(async move { tab.hear(&output).await });
        }
    }
    wire.waits.lock().unwrap().clear();
}

/// The path of Chromium.
fn program() -> String {
    if let Ok(named) = std::env::var("CHROMIUM") {
        return named;
    }
    let path = std::env::var("PATH").unwrap();
    let names = [
        "chromium-headless-shell",
        "chromium",
        "chromium-browser",
        "google-chrome",
    ];
    let found = std::env::split_paths(&path)
        .flat_map(|folder| names.map(|name| folder.join(name)))
        .find(|program| program.is_file());
    let found = found.expect("chromium is on the path, or CHROMIUM names it");
    found.display().to_string()
}
