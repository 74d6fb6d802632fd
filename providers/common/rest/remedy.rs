//! Names the permission that a refused request lacks.
//!
//! The permission follows from the request and the vendor's error code. This module does no I/O.

use crate::Reply;

/// A request that the API has refused for lack of a right.
#[derive(Clone, Copy)]
pub(super) struct Denial<'a> {
    pub(super) provider: &'a str,
    pub(super) operation: &'a str,
    /// The path of the request's URL.
    pub(super) path: &'a str,
    pub(super) code: &'a str,
    pub(super) reply: &'a Reply,
}

impl Denial<'_> {
    /// Returns `None` if the cause is not known, as when a proxy has refused.
    pub(super) fn remedy(self) -> Option<String> {
        let parts: Vec<&str> = self.path.split('/').collect();
        match self.provider {
            "aws" => self.of_aws(),
            "azure" if self.code == "AuthorizationFailed" => self.of_azure(),
            "gce" => self.of_google(after(&parts, "projects")?.first()?),
            "k8s" => self.of_kubernetes(after(&parts, "v1")?),
            _ => None,
        }
    }

    fn of_aws(self) -> Option<String> {
        if ![
            "UnauthorizedOperation",
            "AccessDenied",
            "AccessDeniedException",
        ]
        .contains(&self.code)
        {
            return None;
        }
        let operation = self.operation;
        let caller = self.name_after(":assumed-role/").map_or_else(
            || "the agent's IAM role or user".to_owned(),
            |role| format!("the IAM role {role}"),
        );
        match operation {
            "DescribeInstances" => Some(format!("Allow `ec2:{operation}` on `*` for {caller}.")),
            "ListClusters" | "ListTasks" | "DescribeTasks" => {
                Some(format!("Allow `ecs:{operation}` for {caller}."))
            }
            "AssumeRole" => Some(format!(
                "Allow `sts:AssumeRole` on `role_arn` for {caller}, also in the trust policy of `role_arn`."
            )),
            _ => None,
        }
    }

    /// Azure names an action after the types in the path, which alternate with names.
    fn of_azure(self) -> Option<String> {
        let (scope, resource) = self.path.split_once("/providers/")?;
        let (namespace, rest) = resource.split_once('/')?;
        let types: Vec<&str> = rest.split('/').step_by(2).collect();
        let caller = self.name_after("object id '").map_or_else(
            || "the agent's identity".to_owned(),
            |id| format!("the identity {id}"),
        );
        Some(format!(
            "Assign {caller} a role with `{namespace}/{}/read`, such as Reader, on {scope}.",
            types.join("/")
        ))
    }

    fn of_google(self, project: &str) -> Option<String> {
        let permission = self
            .operation
            .replace("aggregatedList", "list")
            .replace("listManagedInstances", "get");
        match self.reply.field("/error/errors/0/reason")?.as_str() {
            "forbidden" => Some(format!(
                "Grant `compute.{permission}` in the project {project} to the agent's service account."
            )),
            "insufficientPermissions" => Some(
                "Give this VM the access scope `compute.readonly` or `cloud-platform`.".to_owned(),
            ),
            "accessNotConfigured" => Some(format!(
                "Enable the API `compute.googleapis.com` in the project {project}."
            )),
            _ => None,
        }
    }

    fn of_kubernetes(self, path: &[&str]) -> Option<String> {
        self.reply
            .field("/reason")
            .filter(|reason| reason == "Forbidden")?;
        let (role, path) = match path {
            ["namespaces", name, rest @ ..] => (format!("a Role in the namespace {name}"), rest),
            _ => ("a ClusterRole".to_owned(), path),
        };
        let verb = if path.len() == 1 { "list" } else { "get" };
        let caller = self.name_after("system:serviceaccount:").map_or_else(
            || "the agent's account".to_owned(),
            |account| format!("the service account {account}"),
        );
        Some(format!(
            "Bind {caller} to {role} that allows `{verb}` on `{}`.",
            path.first()?
        ))
    }

    /// The caller's name, which only the vendor's message has. It is shown, and decides nothing.
    fn name_after(&self, marker: &str) -> Option<&str> {
        let (_, rest) = str::from_utf8(&self.reply.body).ok()?.split_once(marker)?;
        let ends_name =
            |letter: char| !letter.is_ascii_alphanumeric() && !"+=,.@_-:".contains(letter);
        rest.split(ends_name).next().filter(|name| !name.is_empty())
    }
}

/// The parts of a path that follow `name`.
fn after<'a>(parts: &'a [&'a str], name: &str) -> Option<&'a [&'a str]> {
    parts.get(parts.iter().position(|part| *part == name)? + 1..)
}
