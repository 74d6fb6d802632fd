//! The help of the commands that all kinds of ACL objects share.

use clap::Arg;
use quorate_base::acl::Kind;

/// The sentence that describes a command, such as `acl policy create`.
pub(super) fn about(kind: Kind, verb: &str) -> String {
    let (one, all, job) = match kind {
        Kind::Policy => ("a policy", "policies", "a named set of rules"),
        Kind::Token => ("a token", "tokens", "the secret that a caller sends"),
        Kind::Role => ("a role", "roles", "a named set of policies and identities"),
        Kind::AuthMethod => ("an auth method", "auth methods", "a way to log in"),
        Kind::BindingRule => ("a binding rule", "binding rules", "what a login grants"),
    };
    match verb {
        "create" => format!("Create {one}: {job}"),
        "update" => format!("Change the given fields of {one}"),
        "read" => format!("Show {one}"),
        "delete" => format!("Delete {one}"),
        _ => format!("List the {all}"),
    }
}

pub(super) fn example(kind: Kind, verb: &str) -> String {
    let (noun, target, new) = match kind {
        Kind::Policy => ("policy", "-name=web", "-name=web -rules=@web.hcl"),
        Kind::Token => (
            "token",
            "-accessor-id=986193b5",
            "-service-identity=web -out=web.token",
        ),
        Kind::Role => ("role", "-name=web", "-name=web -policy-name=web"),
        Kind::AuthMethod => (
            "auth-method",
            "-name=ci",
            "-name=ci -type=jwt -config=@ci.json",
        ),
        Kind::BindingRule => (
            "binding-rule",
            "-id=0ec1bd2f",
            "-method=ci -bind-type=service -bind-name=web",
        ),
    };
    let flags = match verb {
        "create" => format!(" {new}"),
        "update" => format!(" {target} -description='For the shop'"),
        "list" => String::new(),
        _ => format!(" {target}"),
    };
    format!("Example:\n  quorate acl {noun} {verb}{flags}")
}

/// Hides a flag that belongs to another kind of object or to another verb. The command still
/// accepts the flag, because scripts may pass it.
pub(super) fn own(flag: Arg, kind: Kind, verb: &str) -> Arg {
    let is_new = verb == "create";
    let is_foreign = match flag.get_long().unwrap_or_default() {
        "name" => matches!(kind, Kind::Token | Kind::BindingRule),
        "id" => kind == Kind::AuthMethod || is_new && kind != Kind::Token,
        "out" => !matches!(kind, Kind::Token | Kind::AuthMethod),
        "self" | "expanded" => kind != Kind::Token,
        "method" => !matches!(kind, Kind::Token | Kind::BindingRule),
        name => is_new && (name.starts_with("append-") || name.starts_with("merge-")),
    };
    if is_foreign { flag.hide(true) } else { flag }
}
