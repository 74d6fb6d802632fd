//! Accessibility: keyboard, screen reader, small screens and contrast.

use serde_json::{Value, json};

use crate::chromium::Browser;
use crate::made_up::{cluster, pages};
use crate::tab::Tab;
use crate::world::World;

/// Moves the focus with the tab key until it reaches the element with this text. Checks that every
/// focused element is visible.
async fn tab_to(tab: &Tab, name: &str) {
    for _ in 0..60 {
        tab.press("Tab").await;
        let at = tab
            .run("(() => { const one = document.activeElement; const style = getComputedStyle(one); return [one.getAttribute('aria-label') ?? one.innerText, style.outlineStyle !== 'none' && style.outlineWidth !== '0px', one.outerHTML.slice(0, 120), one === document.body]; })()")
            .await;
        assert!(
            at[1] == true || at[3] == true,
            "the focus is not seen at {}",
            at[2]
        );
        if at[0].as_str().unwrap_or_default().trim() == name {
            return;
        }
    }
    panic!("no way with the keyboard to `{name}`");
}

#[tokio::test]
async fn page_works_with_keyboard_only() {
    let (world, browser) = (World::new(), Browser::start());
    let agent = world.alone().await;
    agent.put("greeting", b"hello").await;
    let tab = browser.tab().await;
    tab.open(&agent.page("")).await;
    tab.shows("1 voter").await;
    for (name, text) in [
        ("Servers", "1 voter"),
        ("Nodes", "1 node"),
        ("Services", "All services"),
        ("Settings", "Colours"),
        ("Keys", "greeting"),
    ] {
        tab_to(&tab, name).await;
        tab.press("Enter").await;
        tab.until(&format!(
            "document.querySelector('h1').innerText === '{name}'"
        ))
        .await;
        tab.shows(text).await;
    }
    tab_to(&tab, "greeting").await;
    tab.press("Enter").await;
    tab.shows("Changed at index").await;
    tab_to(&tab, "Edit").await;
    tab.press("Enter").await;
    tab.until("document.activeElement.localName === 'textarea'")
        .await;
    tab.call("Input.insertText", json!({"text": "well, "}))
        .await;
    tab_to(&tab, "Save").await;
    tab.press("Enter").await;
    tab.shows("Saved.").await;
    let (_, value) = agent.ask("GET /v1/kv/greeting?raw", b"").await;
    assert!(String::from_utf8(value).unwrap().contains("well, "));
    tab.shows("Changed at index").await;
    tab_to(&tab, "Delete").await;
    tab.press("Enter").await;
    tab.until("document.querySelector('dialog[open]')").await;
    tab.press("Escape").await;
    tab.until("!document.querySelector('dialog')").await;
    assert_eq!(tab.run("document.activeElement.innerText").await, "Delete");
    tab.press("Enter").await;
    tab.until("document.querySelector('dialog[open]')").await;
    tab_to(&tab, "Delete").await;
    tab.press("Enter").await;
    tab.shows("Deleted greeting").await;
    assert_eq!(agent.keys().await, Vec::<String>::new());
}

#[tokio::test]
async fn every_control_has_a_name_every_page_one_heading_and_every_table_headers() {
    let (world, browser) = (World::new(), Browser::start());
    let agent = world.alone().await;
    let tab = browser.tab().await;
    tab.make_up(|asked| cluster(asked, "web")).await;
    let controls = [
        "button",
        "link",
        "textbox",
        "searchbox",
        "combobox",
        "checkbox",
    ];
    for path in pages("web") {
        tab.open(&agent.page(&path)).await;
        settled(&tab).await;
        let tree = tab.call("Accessibility.getFullAXTree", json!({})).await;
        let nodes = tree["nodes"].as_array().unwrap();
        let has_role = |node: &&Value| controls.iter().any(|role| node["role"]["value"] == *role);
        let all: Vec<&Value> = nodes.iter().filter(has_role).collect();
        assert!(all.len() > 5, "{path}");
        for node in all {
            let name = node["name"]["value"].as_str().unwrap_or_default();
            assert!(!name.is_empty(), "{path}: {node}");
        }
        assert_eq!(
            tab.run("document.querySelectorAll('h1').length").await,
            1,
            "{path}"
        );
        let bare = "[...document.querySelectorAll('table')].filter((one) => !one.querySelector('th[scope=col]') || [...one.tBodies[0].rows].some((row) => row.cells.length > 1 && !row.querySelector('th[scope=row]'))).length";
        assert_eq!(tab.run(bare).await, 0, "{path}");
    }
}

/// Waits until there are no more requests, so that everything is drawn.
async fn settled(tab: &Tab) {
    tab.until("document.querySelector('h1') && document.querySelector('.identity b') && !document.body.innerText.includes('no answer yet')").await;
}

/// The text with the lowest contrast to its background, and that contrast.
const CONTRAST: &str = "(() => {
  const pen = new OffscreenCanvas(1, 1).getContext('2d', { willReadFrequently: true });
  const paint = (color) => { pen.fillStyle = color; pen.fillRect(0, 0, 1, 1); };
  const light = () => {
    const part = [...pen.getImageData(0, 0, 1, 1).data].slice(0, 3).map((value) => { const one = value / 255; return one <= 0.03928 ? one / 12.92 : ((one + 0.055) / 1.055) ** 2.4; });
    return 0.2126 * part[0] + 0.7152 * part[1] + 0.0722 * part[2];
  };
  let least = [99, ''];
  const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
  while (texts.nextNode()) {
    const own = texts.currentNode.parentElement;
    if (!texts.currentNode.data.trim() || !own.getClientRects().length || own.closest('.unseen, .skip, script, style, noscript, option, :disabled')) continue;
    const behind = []; for (let one = own; one; one = one.parentElement) behind.unshift(getComputedStyle(one).backgroundColor);
    paint(getComputedStyle(document.documentElement).colorScheme === 'dark' ? '#000' : '#fff');
    behind.forEach(paint); const back = light();
    paint(getComputedStyle(own).color); const front = light();
    const contrast = (Math.max(back, front) + 0.05) / (Math.min(back, front) + 0.05);
    if (contrast < least[0]) least = [contrast, texts.currentNode.data];
  }
  return least;
})()";

#[tokio::test]
async fn text_has_contrast_and_states_have_labels() {
    let (world, browser) = (World::new(), Browser::start());
    let agent = world.alone().await;
    let tab = browser.tab().await;
    tab.make_up(|asked| cluster(asked, "web")).await;
    for scheme in ["light", "dark"] {
        let wish = json!({"features": [{"name": "prefers-color-scheme", "value": scheme}]});
        tab.call("Emulation.setEmulatedMedia", wish).await;
        for path in pages("web") {
            tab.open(&agent.page(&path)).await;
            settled(&tab).await;
            let least = tab.run(CONTRAST).await;
            assert!(
                least[0].as_f64().unwrap() >= 4.5,
                "{scheme} {path}: {least}"
            );
        }
    }
    let forced = json!({"features": [{"name": "forced-colors", "value": "active"}]});
    tab.call("Emulation.setEmulatedMedia", forced).await;
    tab.open(&agent.page("")).await;
    settled(&tab).await;
    tab.until(
        "[...document.querySelectorAll('.state')].some((one) => one.innerText.includes('healthy'))",
    )
    .await;
    let bare = tab.run("[...document.querySelectorAll('.state')].filter((one) => !/[a-z]/.test(one.innerText)).length").await;
    assert_eq!(bare, 0);
    assert!(tab.run(CONTRAST).await[0].as_f64().unwrap() >= 4.5);
}

#[tokio::test]
async fn on_a_narrow_screen_only_tables_scroll_sideways() {
    let (world, browser) = (World::new(), Browser::start());
    let agent = world.alone().await;
    let tab = browser.tab().await;
    let long = "a-long-name-without-any-place-to-break-it-anywhere-else";
    tab.make_up(move |asked| cluster(asked, long)).await;
    // A width of 320 pixels is equivalent to a 1,280-pixel window at 400% zoom.
    let size = json!({"width": 320, "height": 640, "deviceScaleFactor": 1, "mobile": false});
    tab.call("Emulation.setDeviceMetricsOverride", size).await;
    for path in pages(long) {
        tab.open(&agent.page(&path)).await;
        settled(&tab).await;
        let over = tab
            .run("document.documentElement.scrollWidth - document.documentElement.clientWidth")
            .await;
        assert_eq!(over, 0, "{path}");
        let rows =
            "new Set([...document.querySelectorAll('nav a')].map((link) => link.offsetTop)).size";
        assert_eq!(tab.run(rows).await, 1, "the menu wraps at {path}");
    }
    tab.open(&agent.page("dc1/services")).await;
    let cell = "document.querySelector('[data-label=\"Instances by health\"]')";
    tab.until(cell).await;
    let gap = format!(
        "parseFloat(getComputedStyle({cell}).paddingLeft) - parseFloat(getComputedStyle({cell}, '::before').width)"
    );
    assert!(
        tab.run(&gap).await.as_f64().unwrap() > 0.0,
        "the label covers its value"
    );
}
