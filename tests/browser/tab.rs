//! A browser tab: opens pages, reads them, types and clicks, and records what the page does.

use std::sync::{Arc, Mutex};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use crate::chromium::Wire;
use crate::eventually::eventually;
use crate::made_up::{Asked, Made};

/// Mocks an API response. Returning `None` passes the request on to the agent.
type MadeUp = Arc<dyn Fn(&Asked) -> Option<Made> + Send + Sync>;

/// One tab of a browser.
pub(crate) struct Tab {
    session: String,
    wire: Arc<Wire>,
    seen: Mutex<Seen>,
    made_up: Mutex<Option<MadeUp>>,
}

/// The recorded events of the page.
#[derive(Debug, Default, Clone)]
pub(crate) struct Seen {
    /// Method and URL of each request.
    pub(crate) requests: Vec<String>,
    /// Status and URL of each answer.
    pub(crate) statuses: Vec<(u64, String)>,
    /// Errors in the console, from scripts or from the security policy.
    pub(crate) errors: Vec<String>,
    /// Dialogs that the page opened, including `beforeunload` prompts. They are dismissed by
    /// default.
    pub(crate) dialogs: Vec<String>,
    /// Whether to accept dialogs.
    pub(crate) accepts_dialogs: bool,
}

impl Tab {
    pub(crate) fn new(session: String, wire: Arc<Wire>) -> Self {
        Self {
            session,
            wire,
            seen: Mutex::default(),
            made_up: Mutex::default(),
        }
    }

    pub(crate) async fn call(&self, method: &str, params: Value) -> Value {
        self.wire.call(&self.session, method, params).await
    }

    /// The recorded events so far.
    pub(crate) fn seen(&self) -> Seen {
        self.seen.lock().unwrap().clone()
    }

    /// Clears the recorded events.
    pub(crate) fn forget(&self) {
        *self.seen.lock().unwrap() = Seen::default();
    }

    pub(crate) fn say_yes(&self, yes: bool) {
        self.seen.lock().unwrap().accepts_dialogs = yes;
    }

    /// Handles an event of the browser.
    pub(crate) async fn hear(&self, output: &Value) {
        let params = &output["params"];
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        match output["method"].as_str().unwrap_or_default() {
            "Network.requestWillBeSent" => {
                let request = &params["request"];
                let line = format!("{} {}", text(&request["method"]), text(&request["url"]));
                self.seen.lock().unwrap().requests.push(line);
            }
            "Network.responseReceived" => {
                let answer = &params["response"];
                let status = (answer["status"].as_u64().unwrap(), text(&answer["url"]));
                self.seen.lock().unwrap().statuses.push(status);
            }
            "Runtime.exceptionThrown" => self.fail(&params["exceptionDetails"]),
            "Log.entryAdded" if params["entry"]["level"] == "error" => self.fail(&params["entry"]),
            "Runtime.consoleAPICalled" if params["type"] == "error" => self.fail(&params["args"]),
            "Page.javascriptDialogOpening" => {
                let accepts_dialogs = {
                    let mut seen = self.seen.lock().unwrap();
                    seen.dialogs.push(text(&params["type"]));
                    seen.accepts_dialogs
                };
                let answer = json!({"accept": accepts_dialogs});
                self.call("Page.handleJavaScriptDialog", answer).await;
            }
            "Fetch.requestPaused" => self.answer(params).await,
            _ => {}
        }
    }

    fn fail(&self, what: &Value) {
        self.seen.lock().unwrap().errors.push(what.to_string());
    }

    /// Answers the page's requests to the API with this function.
    pub(crate) async fn make_up(
        &self,
        made_up: impl Fn(&Asked) -> Option<Made> + Send + Sync + 'static,
    ) {
        *self.made_up.lock().unwrap() = Some(Arc::new(made_up));
        let patterns = json!({"patterns": [{"urlPattern": "*/v1/*"}]});
        self.call("Fetch.enable", patterns).await;
    }

    async fn answer(&self, paused: &Value) {
        let id = &paused["requestId"];
        let asked = Asked::new(&paused["request"]);
        let made_up = self.made_up.lock().unwrap().clone();
        let Some(made) = made_up.and_then(|made_up| made_up(&asked)) else {
            let on = json!({"requestId": id});
            let _gone_is_fine = self.try_call("Fetch.continueRequest", on).await;
            return;
        };
        tokio::time::sleep(made.after).await;
        let header = |(name, value): &(&str, String)| json!({"name": name, "value": value});
        let answer = json!({
            "requestId": id,
            "responseCode": made.status,
            "responseHeaders": made.headers.iter().map(header).collect::<Vec<_>>(),
            "body": STANDARD.encode(&made.body),
        });
        // The page may have cancelled the request.
        let _gone_is_fine = self.try_call("Fetch.fulfillRequest", answer).await;
    }

    async fn try_call(&self, method: &str, params: Value) -> Result<Value, String> {
        self.wire.try_call(&self.session, method, params).await
    }

    /// Opens a URL.
    pub(crate) async fn open(&self, url: &str) {
        self.call("Page.navigate", json!({"url": url})).await;
    }

    /// Opens a URL once the previous page is gone, so that nothing can be read from that one.
    pub(crate) async fn open_anew(&self, url: &str) {
        self.open("about:blank").await;
        self.until("location.href === 'about:blank'").await;
        self.open(url).await;
    }

    /// Runs a script in the page and returns its value. It is an error if the script throws or the
    /// page changes.
    pub(crate) async fn try_run(&self, script: &str) -> Result<Value, String> {
        let run = json!({
            "expression": script, "awaitPromise": true, "returnByValue": true,
            "allowUnsafeEvalBlockedByCSP": false,
        });
        let mut ran = self.try_call("Runtime.evaluate", run).await?;
        match ran.get("exceptionDetails") {
            Some(thrown) => Err(thrown.to_string()),
            None => Ok(ran["result"]["value"].take()),
        }
    }

    /// Like `try_run`, for a script that must not fail.
    pub(crate) async fn run(&self, script: &str) -> Value {
        let ran = self.try_run(script).await;
        ran.unwrap_or_else(|error| panic!("{script}: {error}"))
    }

    /// Waits until a script returns a true value, and returns it.
    pub(crate) async fn until(&self, script: &str) -> Value {
        eventually(script, || async {
            let value = self.try_run(script).await.ok()?;
            let is_true = !(value.is_null() || value == false || value == "" || value == 0);
            is_true.then_some(value)
        })
        .await
    }

    /// Waits until the page shows a text.
    pub(crate) async fn shows(&self, text: &str) {
        let text = Value::from(text);
        self.until(&format!("document.body.innerText.includes({text})"))
            .await;
    }

    /// Clicks the button, link or field with this text, once it is there and can be used.
    pub(crate) async fn click(&self, name: &str) {
        let name = Value::from(name);
        self.until(&format!(
            "(() => {{ const all = [...document.querySelectorAll('a, button, summary')];
               const found = all.findLast((one) => one.textContent.trim() === {name} && !one.disabled);
               found?.click(); return Boolean(found); }})()"
        ))
        .await;
    }

    /// Replaces the text of a field, as by pasting.
    pub(crate) async fn enter(&self, field: &str, text: &str) {
        let field = Value::from(field);
        self.until(&format!(
            "(() => {{ const found = document.querySelector({field}); found?.focus(); found?.select(); return Boolean(found); }})()"
        ))
        .await;
        self.call("Input.insertText", json!({"text": text})).await;
    }

    /// Saves a picture of the page in the folder that `QUORATE_SCREENSHOTS` names, if it is set.
    pub(crate) async fn keep_screenshot(&self, name: &str) {
        if let Ok(folder) = std::env::var("QUORATE_SCREENSHOTS") {
            let size =
                json!({"width": 1100, "height": 800, "deviceScaleFactor": 1, "mobile": false});
            self.call("Emulation.setDeviceMetricsOverride", size).await;
            let shot = self.call("Page.captureScreenshot", json!({})).await;
            let png = STANDARD.decode(shot["data"].as_str().unwrap()).unwrap();
            std::fs::write(format!("{folder}/{name}.png"), png).unwrap();
        }
    }

    /// Presses a key, such as `Tab`.
    pub(crate) async fn press(&self, key: &str) {
        let (code, text) = match key {
            "Tab" => (9, ""),
            "Enter" => (13, "\r"),
            "Escape" => (27, ""),
            " " => (32, " "),
            other => panic!("no code for {other}"),
        };
        for kind in ["keyDown", "keyUp"] {
            let mut event =
                json!({"type": kind, "key": key, "code": key, "windowsVirtualKeyCode": code});
            if kind == "keyDown" && !text.is_empty() {
                event["text"] = text.into();
            }
            self.call("Input.dispatchKeyEvent", event).await;
        }
    }
}
