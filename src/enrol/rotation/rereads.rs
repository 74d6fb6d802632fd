//! Lets an operator's question wait until this server has read its secret again. Otherwise
//! `secure-join status` would call a rotation finished that the server has not noticed yet.

use std::sync::Mutex;
use std::time::Duration;

use quorate_api::NodeError;
use quorate_base::host::lock;
use tokio::sync::{Notify, oneshot};
use tokio::time::timeout;

/// How long a question waits.
pub const PATIENCE: Duration = Duration::from_secs(4);

/// Takes the outcome of the read.
pub type Question = oneshot::Sender<Result<(), String>>;

#[derive(Debug, Default)]
pub struct Rereads {
    questions: Mutex<Vec<Question>>,
    asked: Notify,
}

impl Rereads {
    pub async fn ask(&self) -> Result<(), NodeError> {
        let (question, answer) = oneshot::channel();
        lock(&self.questions).push(question);
        self.asked.notify_one();
        let Ok(Ok(read)) = timeout(PATIENCE, answer).await else {
            let text = "it has not finished reading its secret; ask again";
            return Err(NodeError::Failed(text.to_owned()));
        };
        read.map_err(NodeError::Failed)
    }

    /// Waits for questions, but at most for `pause`.
    pub async fn questions(&self, pause: Duration) -> Vec<Question> {
        let _asked_or_due = timeout(pause, self.asked.notified()).await;
        std::mem::take(&mut lock(&self.questions))
    }
}
