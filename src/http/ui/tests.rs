//! The document, its paths and its policy. Other tests run the page in a browser.

use axum::http::Uri;

use super::*;

fn page(path: &str, label: Option<&str>) -> Page {
    let config = UiConfig {
        enabled: true,
        content_path: path.to_owned(),
        label: label.map(str::to_owned),
    };
    Page::new(&config, "dc1")
}

fn ask(page: &Page, request: &str, known: &str) -> Option<Response<Body>> {
    let (method, path) = request.split_once(' ').unwrap();
    let request = Request::builder()
        .method(method)
        .uri(path.parse::<Uri>().unwrap())
        .header(IF_NONE_MATCH, known);
    page.answer(&request.body(Body::empty()).unwrap())
}

fn header<'a>(response: &'a Response<Body>, name: &str) -> &'a str {
    response
        .headers()
        .get(name)
        .map_or("", |value| value.to_str().unwrap())
}

async fn text(response: Response<Body>) -> String {
    let bytes = axum::body::to_bytes(response.into_body(), usize::MAX).await;
    String::from_utf8(bytes.unwrap().into()).unwrap()
}

#[tokio::test]
async fn page_is_self_contained_and_satisfies_its_csp() {
    let answer = ask(&page("/ui/", None), "GET /ui/", "").unwrap();
    let policy = header(&answer, "content-security-policy").to_owned();
    let text = text(answer).await;
    println!("the document has {} bytes", text.len());
    assert!(text.len() < 144 * 1024, "{} bytes", text.len());
    assert!(!text.contains("{{"), "a place was not filled");
    for (begin, end) in [
        ("<style>", "</style>"),
        ("<script type=\"module\">", "</script>"),
    ] {
        // The closing tag occurs only once, so no text in the document closes the element early.
        assert_eq!(text.matches(end).count(), 1, "{end}");
        let (_, rest) = text.split_once(begin).unwrap();
        let (inside, _) = rest.split_once(end).unwrap();
        assert!(
            policy.contains(&format!("'sha256-{}'", hash(inside))),
            "{policy}"
        );
    }
}

#[tokio::test]
async fn page_has_relative_paths_to_ui_and_api() {
    for (at, path, up, root) in [
        ("/ui/", "/ui/", "./", "./../"),
        ("/ui/", "/ui/settings", "./", "./../"),
        ("/ui/", "/ui/dc1/kv/a/", "./../../../", "./../../../../"),
        ("/x/y/", "/x/y/dc1/nodes", "./../", "./../../../"),
    ] {
        let answer = ask(&page(at, Some("a \"b\" <c>")), &format!("GET {path}"), "");
        let text = text(answer.unwrap()).await;
        let places = format!("data-page=\"{up}\" data-root=\"{root}\" data-datacenter=\"dc1\"");
        assert!(text.contains(&places), "{path}");
        assert!(
            text.contains("data-label=\"a &quot;b&quot; &lt;c>\""),
            "{path}"
        );
        assert!(
            text.contains(&format!("href=\"{root}v1/agent/why?pretty\"")),
            "{path}"
        );
    }
}

#[test]
fn redirect_to_page_is_relative_and_uncached() {
    for (at, path, to) in [
        ("/ui/", "/", "ui/"),
        ("/ui/", "/ui", "ui/"),
        ("/x/y/", "/", "x/y/"),
        ("/x/y/", "/x/y", "../x/y/"),
    ] {
        let answer = ask(&page(at, None), &format!("GET {path}"), "").unwrap();
        assert_eq!(
            (answer.status().as_u16(), header(&answer, "location")),
            (301, to)
        );
        assert_eq!(header(&answer, "cache-control"), "no-store");
    }
}

#[test]
fn page_honours_etag_and_ignores_other_paths() {
    let page = page("/ui/", None);
    let first = ask(&page, "HEAD /ui/dc1/nodes", "").unwrap();
    let tag = header(&first, "etag").to_owned();
    for (path, status) in [("/ui/dc1/services", 304), ("/ui/", 200)] {
        let next = ask(&page, &format!("GET {path}"), &tag).unwrap();
        assert_eq!(next.status().as_u16(), status, "{path}");
    }
    assert_eq!(ask(&page, "POST /ui/", "").unwrap().status().as_u16(), 405);
    for path in ["/uix", "/v1/nothing", "/v1/"] {
        assert!(ask(&page, &format!("GET {path}"), "").is_none(), "{path}");
    }
}

#[tokio::test]
async fn disabled_page_suggests_flag() {
    let mut page = page("/ui/", None);
    page.is_on = false;
    for path in ["/ui", "/ui/", "/ui/dc1/nodes"] {
        let answer = ask(&page, &format!("GET {path}"), "").unwrap();
        assert_eq!(answer.status().as_u16(), 404, "{path}");
        assert!(text(answer).await.contains("`-ui`"), "{path}");
    }
    assert!(ask(&page, "GET /", "").is_none());
}
