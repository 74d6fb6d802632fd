//! User input is always rendered as text, and no page violates its Content Security Policy.

use serde_json::Value;

use crate::chromium::Browser;
use crate::made_up::{cluster, pages};
use crate::world::World;

#[tokio::test]
async fn markup_in_data_is_shown_as_text() {
    let (world, browser) = (World::new(), Browser::start());
    let agent = world.alone().await;
    let tab = browser.tab().await;
    for (word, shown) in [
        (
            "<img src=x onerror=alert(1)>",
            "<img src=x onerror=alert(1)>",
        ),
        (
            "\"'><script>alert(1)</script>&lt;",
            "\"'><script>alert(1)</script>&lt;",
        ),
        ("javascript:alert(1)//", "javascript:alert(1)//"),
        ("a\u{202e}b\u{0}c", "aU+202EbU+0000c"),
    ] {
        tab.make_up(move |asked| cluster(asked, word)).await;
        for path in pages(word) {
            tab.open(&agent.page(&path)).await;
            let is_fixed = path.ends_with("create") || path == "settings";
            let text = if is_fixed { "no token needed" } else { shown };
            tab.until(&format!(
                "document.querySelector('main')?.innerText && document.body.innerText.includes({})",
                Value::from(text)
            ))
            .await;
            let foreign = tab.run("document.querySelectorAll('img, iframe, object, embed, link:not([rel=icon]), body script:not([type=module]), [onerror], [src], a[href^=\"javascript\"]').length").await;
            assert_eq!(foreign, 0, "{path}");
        }
        assert_eq!(tab.seen().dialogs, Vec::<String>::new());
    }
}

#[tokio::test]
async fn pages_obey_csp_and_call_only_agent() {
    let (world, browser) = (World::new(), Browser::start());
    let agent = world.alone().await;
    let tab = browser.tab().await;
    tab.make_up(|asked| cluster(asked, "web")).await;
    let own = format!("http://{}/", agent.api());
    for path in pages("web") {
        tab.open(&agent.page(&path)).await;
        tab.shows("no token needed").await;
        tab.until("document.querySelector('h1')").await;
        let seen = tab.seen();
        assert_eq!(seen.errors, Vec::<String>::new(), "{path}");
        for request in seen.requests {
            let (_, url) = request.split_once(' ').unwrap();
            assert!(
                url.starts_with(&own) || url.starts_with("data:"),
                "{request}"
            );
        }
    }
    let written = tab.try_run("document.body.innerHTML = '<b>html</b>'").await;
    assert!(written.unwrap_err().contains("TrustedHTML"));
    let called = tab.try_run("eval('1')").await;
    assert!(called.is_err());
}
