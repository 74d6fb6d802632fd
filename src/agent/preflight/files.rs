//! Tries the files that a start writes, and looks for the unit's environment file.
//!
//! It creates none of them: a file that root leaves behind would keep the agent from starting.

use std::fs::{self, OpenOptions};
use std::io::{self, ErrorKind};
use std::path::Path;

use quorate_base::telemetry::active_log_file;
use quorate_config::ApiPlace;
use rustix::fs::{Access, access};

use super::{Check, CheckResult, Subject};
use crate::listeners::http::try_socket;

pub(super) async fn check(subject: &Subject) -> Vec<CheckResult> {
    let config = &subject.config;
    let data_dir = config.data_dir.as_deref();
    let mut findings = Vec::new();
    if let Some(path) = &config.log_file {
        let path = active_log_file(path);
        findings.push(judge("log_file", &path, try_writing(&path, None)));
    }
    if let Some(path) = &config.pid_file {
        findings.push(judge("pid_file", path, try_writing(path, data_dir)));
    }
    if let Some(sink) = config.audit.sink(data_dir).filter(|_| subject.is_server()) {
        let path = active_log_file(&sink.path);
        let tried = try_writing(&path, sink.path.parent());
        findings.push(judge("the audit log", &path, tried));
    }
    for port in config.api_ports() {
        if let ApiPlace::Socket(path) = port.place {
            let tried = match try_socket(&path, &config.unix_sockets).await {
                Err(error) if error.kind() == ErrorKind::AddrInUse && subject.is_running() => {
                    Ok(())
                }
                tried => tried,
            };
            findings.push(judge("the socket", &path, tried));
        }
    }
    findings
}

/// `created` is a folder that the agent creates, with its parents, before it opens the file.
fn try_writing(path: &Path, created: Option<&Path>) -> io::Result<()> {
    match fs::metadata(path) {
        Ok(found) if found.is_file() || found.is_dir() => {
            OpenOptions::new().append(true).open(path).map(drop)
        }
        // Opening a pipe would wait for its reader.
        Ok(_) => access(path, Access::WRITE_OK).map_err(io::Error::from),
        Err(error) if error.kind() == ErrorKind::NotFound => {
            let comes_later = |folder: &Path| {
                !folder.exists() && created.is_some_and(|created| created.starts_with(folder))
            };
            let folder = path.ancestors().skip(1).find(|folder| !comes_later(folder));
            let folder = Path::new(".").join(folder.unwrap_or_else(|| Path::new("")));
            // The error of the next call would name the temporary file.
            access(&folder, Access::WRITE_OK)?;
            tempfile::tempfile_in(folder).map(drop)
        }
        Err(error) => Err(error),
    }
}

fn judge(what: &str, path: &Path, tried: io::Result<()>) -> CheckResult {
    let path = path.display();
    let Err(error) = tried else {
        return Check::File.passed(format!("{what} {path} can be written"));
    };
    let remedy = match error.kind() {
        ErrorKind::NotFound => {
            Some("Create its folder for the agent's user, unless the service manager does that.")
        }
        ErrorKind::PermissionDenied => {
            Some("Create its folder if it is missing, and give both to the agent's user.")
        }
        _ => None,
    };
    let detail = format!("{what} {path} cannot be written: {error}");
    Check::File.failed(detail).advising(remedy)
}

/// Warns if the package's unit would give the agent variables that this process lacks. The report
/// quotes nothing from the file, because a line may be a part of a secret.
pub fn unread_environment(config_dir: &Path) -> Option<CheckResult> {
    let path = config_dir.join("consul.env");
    let text = fs::read_to_string(&path).ok()?;
    let is_unset = |line: &str| {
        let (name, value) = line.trim().split_once('=').unwrap_or_default();
        let is_name = name
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
        is_name && !value.trim_matches('=').is_empty() && std::env::var_os(name).is_none()
    };
    let path = path.display();
    text.lines().any(is_unset).then(|| {
        let detail = format!("this command lacks variables of {path}, so checks may fail that would pass for the agent");
        Check::Settings.warning(detail).advising(&*format!(
            "As the agent's user, run `sh -ac '. {path}; quorate preflight -config-dir={}'`.",
            config_dir.display()
        ))
    })
}
