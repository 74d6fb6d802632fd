//! Runs `operator raft recover` as root on a server does: through the socket in its data directory.

use quorate_api::backups::RecoveryReport;

use super::{Output, World, eventually, quorate};

impl World {
    fn socket(&self, data: &str) -> String {
        format!("unix://{}", self.path(data).join("admin.sock").display())
    }

    /// Runs the command with these flags, which are separated by spaces, on server `n`.
    pub(crate) async fn run_recover(&self, n: u8, flags: &str) -> Output {
        self.run_in(
            &format!("data-{n}"),
            &format!("operator raft recover {flags}"),
        )
        .await
    }

    /// Waits until server `n` has a plan, and returns its text.
    pub(crate) async fn recovery_plan(&self, n: u8, flags: &str) -> String {
        self.plan_in(&format!("data-{n}"), flags).await
    }

    /// Runs the command that a plan ends with.
    pub(crate) async fn apply_plan(&self, n: u8, plan: &str) -> Output {
        self.run_in(&format!("data-{n}"), printed_command(plan))
            .await
    }

    /// Applies the plan of server `n`, and returns the output of both commands.
    pub(crate) async fn recover(&self, n: u8, flags: &str) -> String {
        self.recover_in(&format!("data-{n}"), flags).await
    }

    /// Like [`Self::recover`], on the server with this data directory.
    pub(crate) async fn recover_in(&self, data: &str, flags: &str) -> String {
        let plan = self.plan_in(data, flags).await;
        let applied = self.run_in(data, printed_command(&plan)).await;
        assert_eq!(applied.code, Some(0), "{plan}{applied:?}");
        plan + &applied.stdout
    }

    /// Does what `recover -from=FILE` does before it uploads the file.
    pub(crate) async fn hold_clients(&self, n: u8, old: &str) {
        const PATH: &str = "/v1/operator/raft/recover";
        let socket = self.socket(&format!("data-{n}"));
        let client = quorate_http::Client::new(Some(&socket), None).unwrap();
        let params = [("from", "file"), ("cluster", old)];
        let digest = eventually("the server has a plan", || async {
            let report: RecoveryReport = client.get_json(PATH, &params).await.ok()?;
            report.digest
        })
        .await;
        let params = [params[0], params[1], ("apply", &digest)];
        let applied = client.put(PATH, "", &params, bytes::Bytes::new());
        applied.await.unwrap();
    }

    async fn plan_in(&self, data: &str, flags: &str) -> String {
        let line = format!("operator raft recover {flags}");
        eventually(&format!("`{line}` has a plan"), || async {
            let output = self.run_in(data, &line).await;
            eprintln!("{line}: {output:?}");
            Some(output.stdout).filter(|plan| plan.contains("\nRun: "))
        })
        .await
    }

    async fn run_in(&self, data: &str, line: &str) -> Output {
        let words: Vec<&str> = line.split_whitespace().collect();
        quorate(&words, Some(self.socket(data))).await
    }
}

/// A plan's last line, without `quorate`. No test has a path that needs its quotes.
fn printed_command(plan: &str) -> &str {
    plan.split_once("\nRun: quorate ").unwrap().1
}
