//! The commands that every kind of ACL object has: create, read, update, delete and list.

use bytes::Bytes;
use quorate_base::acl::{ANONYMOUS_ID, Kind};
use quorate_http::{Client, ClientError, Got};
use reqwest::Method;
use serde_json::{Value, json};

use super::fields::{Fields, Mode, set};
use super::help::{about, example, own};
use super::{Common, print};
use crate::cli::secrets::SecretOutput;
use crate::cli::{Failure, World};

const PATH: &str = "/v1/acl/";

/// The length of a whole UUID.
const ID_LEN: usize = 36;

/// Sends requests below `/v1/acl/`.
pub(super) struct Api<'a> {
    client: Client,
    params: Vec<(&'a str, &'a str)>,
    /// How an error message starts.
    failed: String,
}

impl<'a> Api<'a> {
    pub(super) fn new(common: &'a Common, failed: &str, world: &World) -> Result<Self, Failure> {
        Ok(Self {
            client: common.server.agent.client(&world.env)?,
            params: common.server.params(),
            failed: failed.to_owned(),
        })
    }

    pub(super) async fn get(&self, path: &str, params: &[(&str, &str)]) -> Result<Value, Failure> {
        let params = [params, &self.params].concat();
        self.json(self.client.get(PATH, path, &params).await)
    }

    pub(super) async fn send(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<Value, Failure> {
        let body = body.map_or_else(Bytes::new, |body| body.to_string().into());
        let sent = self.client.request(method, PATH, path, &self.params, body);
        self.json(sent.await)
    }

    fn json(&self, got: Result<Got, ClientError>) -> Result<Value, Failure> {
        got.and_then(|got| got.json_or_null())
            .map_err(Failure::context(&self.failed))
    }
}

/// The path of one object, the path of the list, and the field that identifies an object.
const fn names(kind: Kind) -> (&'static str, &'static str, &'static str) {
    match kind {
        Kind::Policy => ("policy", "policies", "ID"),
        Kind::Token => ("token", "tokens", "AccessorID"),
        Kind::Role => ("role", "roles", "ID"),
        Kind::AuthMethod => ("auth-method", "auth-methods", "Name"),
        Kind::BindingRule => ("binding-rule", "binding-rules", "ID"),
    }
}

// Names an object.
#[derive(Debug, clap::Args)]
pub(in crate::cli) struct Target {
    /// The id, or a unique prefix of it; for a token, its accessor
    #[arg(long, visible_aliases = ["accessor-id", "accessor"])]
    id: Option<String>,

    /// The name
    #[arg(long)]
    name: Option<String>,
}

impl Target {
    /// Finds the object's whole id.
    async fn id(&self, kind: Kind, api: &Api<'_>) -> Result<String, Failure> {
        let (one, all, field) = names(kind);
        match (self.id.as_deref(), self.name.as_deref(), kind) {
            (_, Some(name), Kind::AuthMethod) => Ok(name.to_owned()),
            (Some("anonymous"), _, Kind::Token) => Ok(ANONYMOUS_ID.to_owned()),
            (Some(id), ..) if id.len() == ID_LEN => Ok(id.to_owned()),
            (Some(prefix), ..) if !prefix.is_empty() => {
                let all = api.get(all, &[]).await?;
                let ids = print::items(&all).map(|object| print::text(object, field));
                match ids.filter(|id| id.starts_with(prefix)).collect::<Vec<_>>()[..] {
                    [id] => Ok(id.to_owned()),
                    [] => Err(Failure::new(format!(
                        "No {} has the ID prefix {prefix:?}",
                        kind.as_str()
                    ))),
                    _ => Err(Failure::new(format!(
                        "The ID prefix {prefix:?} is not unique"
                    ))),
                }
            }
            (_, Some(name), Kind::Policy | Kind::Role) => {
                let found = api.get(&format!("{one}/name/{name}"), &[]).await?;
                Ok(print::text(&found, field).to_owned())
            }
            _ => Err(Failure::misuse(match kind {
                Kind::Policy | Kind::Role => "Must specify the -id or -name parameter",
                Kind::Token => "Must specify the -accessor-id parameter",
                Kind::AuthMethod => "Must specify the -name parameter",
                Kind::BindingRule => "Must specify the -id parameter",
            })),
        }
    }
}

#[derive(Debug, clap::Subcommand)]
pub(in crate::cli) enum Objects<F: Fields> {
    #[command(about = about(F::KIND, "create"), after_help = example(F::KIND, "create"))]
    #[command(mut_args = |flag| own(flag, F::KIND, "create"))]
    Create {
        #[command(flatten)]
        write: Write<F>,
    },
    #[command(about = about(F::KIND, "update"), after_help = example(F::KIND, "update"))]
    #[command(mut_args = |flag| own(flag, F::KIND, "update"))]
    Update {
        /// Start from nothing, instead of from the stored object
        #[arg(long)]
        no_merge: bool,

        #[command(flatten)]
        write: Write<F>,
    },
    #[command(about = about(F::KIND, "read"), after_help = example(F::KIND, "read"))]
    #[command(mut_args = |flag| own(flag, F::KIND, "read"))]
    Read {
        #[command(flatten)]
        target: Target,

        /// Show the token that this command sends
        #[arg(long = "self")]
        is_self: bool,

        /// Also show the token's roles and policies, with their rules
        #[arg(long)]
        expanded: bool,

        #[command(flatten)]
        output: SecretOutput,

        #[command(flatten)]
        common: Common,
    },
    #[command(about = about(F::KIND, "delete"), after_help = example(F::KIND, "delete"))]
    #[command(mut_args = |flag| own(flag, F::KIND, "delete"))]
    Delete {
        #[command(flatten)]
        target: Target,

        #[command(flatten)]
        common: Common,
    },
    #[command(about = about(F::KIND, "list"), after_help = example(F::KIND, "list"))]
    #[command(mut_args = |flag| own(flag, F::KIND, "list"))]
    List {
        /// List only those of this auth method
        #[arg(long, value_name = "NAME")]
        method: Option<String>,

        #[command(flatten)]
        output: SecretOutput,

        #[command(flatten)]
        common: Common,
    },
}

#[derive(Debug, clap::Args)]
pub(in crate::cli) struct Write<F: Fields> {
    #[command(flatten)]
    target: Target,

    /// A description for people
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,

    #[command(flatten)]
    fields: F,

    #[command(flatten)]
    output: SecretOutput,

    #[command(flatten)]
    common: Common,
}

impl<F: Fields> Objects<F> {
    pub(super) async fn run(self, world: &mut World) -> Result<(), Failure> {
        let (kind, (one, all, _)) = (F::KIND, names(F::KIND));
        let failed = |doing| format!("Failed to {doing} {}", kind.as_str());
        match self {
            Self::Create { write } => write.run(Mode::Create, world).await,
            Self::Update {
                no_merge: true,
                write,
            } => write.run(Mode::Replace, world).await,
            Self::Update { write, .. } => write.run(Mode::Merge, world).await,
            Self::Read {
                target,
                is_self,
                expanded,
                output,
                common,
            } => {
                let api = Api::new(&common, &failed("read"), world)?;
                let id = match (is_self, expanded) {
                    (true, false) => "self".to_owned(),
                    (true, true) => {
                        print::text(&api.get("token/self", &[]).await?, "AccessorID").to_owned()
                    }
                    (false, _) => target.id(kind, &api).await?,
                };
                let params = expanded.then_some(("expanded", "true"));
                let found = api.get(&format!("{one}/{id}"), params.as_slice()).await?;
                print::one(kind, found, &common, &output, world)
            }
            Self::Delete { target, common } => {
                let api = Api::new(&common, &failed("delete"), world)?;
                let id = target.id(kind, &api).await?;
                api.send(Method::DELETE, &format!("{one}/{id}"), None)
                    .await?;
                let (first, rest) = kind.as_str().split_at(1);
                world.out.line(format!(
                    "{}{rest} {id:?} deleted successfully",
                    first.to_uppercase()
                ));
                Ok(())
            }
            Self::List {
                method,
                output,
                common,
            } => {
                let params = method.as_deref().map(|name| ("authmethod", name));
                let api = Api::new(&common, &format!("Failed to list {all}"), world)?;
                let found = api.get(all, params.as_slice()).await?;
                let lines = print::list(kind, &found, common.meta);
                print::whole(&found, lines, &common, &output, world)
            }
        }
    }
}

impl<F: Fields> Write<F> {
    async fn run(self, mode: Mode, world: &mut World) -> Result<(), Failure> {
        let (kind, (one, _, id_field)) = (F::KIND, names(F::KIND));
        let failed = match mode {
            Mode::Create => format!("Failed to create new {}", kind.as_str()),
            Mode::Merge | Mode::Replace => format!("Failed to update {}", kind.as_str()),
        };
        self.output.check()?;
        let api = Api::new(&self.common, &failed, world)?;
        let (path, mut object) = if mode == Mode::Create {
            (one.to_owned(), json!({ id_field: self.target.id }))
        } else {
            let path = format!("{one}/{}", self.target.id(kind, &api).await?);
            let stored = api.get(&path, &[]).await?;
            (path, stored)
        };
        if let Value::Object(object) = &mut object {
            // What identifies the object stays, even with `-no-merge`.
            let is_kept = |name: &str| matches!(name, "Name" | "Local" | "Type");
            object.retain(|name, _| mode != Mode::Replace || is_kept(name));
            if kind == Kind::Token && self.target.name.is_some() {
                let notice = "Warning: -name has no effect: tokens have no names; use -description";
                world.out.problem(notice);
            }
            set(object, "Name", self.target.name);
            set(object, "Description", self.description);
            self.fields.apply(object, mode, world)?;
        }
        let stored = api.send(Method::PUT, &path, Some(&object)).await?;
        print::one(kind, stored, &self.common, &self.output, world)
    }
}

/// Copy a token, with a new accessor and secret
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  quorate acl token clone -accessor-id=986193b5")]
#[command(mut_args = |flag| own(flag, Kind::Token, "clone"))]
pub(in crate::cli) struct CloneToken {
    #[command(flatten)]
    target: Target,

    /// The description of the copy [default: that of the original]
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,

    #[command(flatten)]
    output: SecretOutput,

    #[command(flatten)]
    common: Common,
}

impl CloneToken {
    pub(super) async fn run(self, world: &mut World) -> Result<(), Failure> {
        self.output.check()?;
        let api = Api::new(&self.common, "Error cloning token", world)?;
        let path = format!("token/{}/clone", self.target.id(Kind::Token, &api).await?);
        let body = json!({ "Description": self.description });
        let copy = api.send(Method::PUT, &path, Some(&body)).await?;
        print::one(Kind::Token, copy, &self.common, &self.output, world)
    }
}
