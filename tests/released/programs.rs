//! A program that was written for version 0.1 of `quorate-providers`, with its own provider and its
//! own [`Io`](quorate_providers::Io). Do not change it when the library changes: if it no longer
//! compiles, other programs do not either.

use std::net::IpAddr;
use std::time::Duration;

use quorate_providers::{
    ADDRESS_KEYS, About, Address, AddressKind, Answer, BoxFuture, Cost, Dns, DnsError, Environment,
    Found, Gap, Host, Http, HttpError, Instance, Io, Key, Keys, Kind, Limits, Lookup, Need,
    Provider, Query, QueryError, Registry, Reply, Request, ResolveError, Seen,
};

/// Finds the machines of a rack by their names, and asks an API whether there are more.
#[derive(Debug)]
struct Racks;

const KEYS: &[Key] = &[
    Key::required("rack", "the rack"),
    Key::optional("size", "how many machines it holds").choices(&["1", "2"]),
    Key::secret("token", "for its API").variable("RACK_TOKEN"),
];

impl Provider for Racks {
    fn name(&self) -> &'static str {
        "racks"
    }

    fn about(&self) -> &'static About {
        &About {
            finds: "the machines of a rack",
            credentials: "the key `token`",
            permissions: "",
            link: "",
        }
    }

    fn keys(&self) -> Keys {
        &[KEYS, ADDRESS_KEYS]
    }

    fn check(&self, query: &Query) -> Result<(), QueryError> {
        match query.value("rack") {
            Some("") | None => Err(query.refusal("rack", "names none".to_owned())),
            Some(_) => Ok(()),
        }
    }

    fn order(&self, _query: &Query) -> &'static [AddressKind] {
        &[AddressKind::PrivateV4]
    }

    fn cost(&self) -> Cost {
        Cost::Names
    }

    fn read<'a>(
        &'a self,
        lookup: Lookup<'a>,
        seen: &'a mut Seen,
    ) -> BoxFuture<'a, Result<(), ResolveError>> {
        Box::pin(async move {
            let rack = lookup.query.value("rack").unwrap_or_default();
            let found = lookup.io.dns().addresses(rack).await;
            let failed = |_| ResolveError::new(Kind::Answer, "racks", "ask for the names");
            for ip in found.map_err(failed)? {
                seen.add(Instance::from_call("names").with_address(Address::private(ip)));
            }
            let error = ResolveError::new(Kind::Denied, "racks", "ask the API").with("rack", rack);
            seen.gap("the API", error);
            Ok(())
        })
    }
}

/// Names from a table.
#[derive(Debug)]
struct Table;

impl Dns for Table {
    fn addresses<'a>(&'a self, host: &'a str) -> BoxFuture<'a, Found> {
        let found = match host {
            "r7" => Ok(vec![IpAddr::from([10, 0, 0, 7])]),
            _ => Err(DnsError::NoName {
                host: host.to_owned(),
            }),
        };
        Box::pin(std::future::ready(found))
    }
}

/// Sends no requests.
#[derive(Debug)]
struct Nobody;

impl Http for Nobody {
    fn send(&self, request: Request) -> BoxFuture<'_, Result<Reply, HttpError>> {
        panic!("{request:?}")
    }
}

#[tokio::test]
async fn released_provider_and_io_traits_still_work() {
    let registry = Registry::empty().with(&Racks);
    let io = Io::new(Environment::Process, Table).with_http(Nobody);
    let limits = Limits {
        deadline: Duration::from_secs(5),
        pages: 10,
        body_bytes: 1 << 20,
    };
    let query = registry.parse("provider=racks rack=r7 size=2").unwrap();
    let answer = registry.resolve(&query, &io, &limits).await.unwrap();
    let hosts: Vec<&Host> = answer
        .contacts
        .iter()
        .map(|contact| &contact.host)
        .collect();
    assert_eq!(hosts, [&Host::Ip(IpAddr::from([10, 0, 0, 7]))]);
    assert!(!answer.is_complete());
    // Programs name all fields of these structs, so they cannot get another one.
    let Answer {
        contacts: _,
        gaps,
        seen: _,
        fresh_for,
    } = answer;
    let seen = Seen {
        instances: Vec::new(),
        gaps,
        fresh_for,
    };
    let [Gap { part, error }] = seen.gaps.as_slice() else {
        panic!("{seen:?}");
    };
    assert_eq!((part.as_str(), error.kind()), ("the API", Kind::Denied));
    assert!(matches!(KEYS[0].need, Need::Required));
    let refused = registry.parse("provider=racks rack=").unwrap_err();
    assert!(refused.to_string().contains("rack"), "{refused}");
}
