//! The parameters and the path of a request.

use std::time::Duration;

use axum::http::Uri;
use proptest::prelude::*;
use quorate_config::testing::defaults;

use crate::Consistency;
use crate::server::request::{Params, decode_path, unprintable};

fn read(query: &str, random: f64) -> Option<quorate_api::Options> {
    let uri: Uri = format!("/v1/kv/a?{query}").parse().unwrap();
    let params = Params::new(&uri, &defaults().http, "/v1/kv/");
    params.options(random).ok()
}

#[test]
fn wait_is_bounded_and_gets_a_sixteenth_of_jitter_at_most() {
    let rows = [
        ("index=5", 0.0, Some(5), 300_000),
        ("index=5&wait=", 0.0, Some(5), 300_000),
        ("index=5&wait=0s", 0.0, Some(5), 300_000),
        ("index=5&wait=-3s", 0.0, Some(5), 300_000),
        ("index=5&wait=16s", 0.0, Some(5), 16_000),
        ("index=5&wait=16s", 0.5, Some(5), 16_500),
        ("index=5&wait=16s", 1.0, Some(5), 17_000),
        ("index=5&wait=2h", 0.0, Some(5), 600_000),
        ("index=5&wait=2h", 1.0, Some(5), 637_500),
        ("index=0&wait=1s", 0.0, None, 1_000),
        ("index=&wait=1s", 0.0, None, 1_000),
        ("wait=1s", 0.0, None, 1_000),
    ];
    for (query, random, min_index, millis) in rows {
        let read = read(query, random).unwrap();
        let expected = (min_index, Duration::from_millis(millis));
        assert_eq!((read.min_index, read.wait), expected, "{query}");
        assert_eq!(read.consistency, Consistency::Default, "{query}");
    }
}

proptest! {
    #[test]
    fn arbitrary_query_string_does_not_panic(query in "[ -~]{0,60}|[%=&+0-9a-fA-F]{0,60}", random: f64) {
        let Ok(uri) = format!("/v1/kv/a?{query}").parse::<Uri>() else { return Ok(()) };
        let params = Params::new(&uri, &defaults().http, "/v1/kv/");
        let _sorted = params.sorted();
        let _number = params.number("cas");
        if let Ok(read) = params.options(random) {
            prop_assert!(read.wait <= Duration::from_millis(637_500));
            prop_assert!(!read.wait.is_zero());
        }
    }

    #[test]
    fn arbitrary_path_does_not_panic(path in "[ -~]{0,60}|[%/0-9a-fA-F.]{0,60}|.{0,20}") {
        if let Some(path) = decode_path(&path) {
            let _found = unprintable(&path);
        }
    }
}
