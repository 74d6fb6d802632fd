//! The URL of a place for backups.

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;

use percent_encoding::percent_decode_str;
use quorate_base::acl::Secret;
use reqwest::Url;

const FORMS: &str = "use s3://BUCKET/PREFIX, gs://BUCKET/PREFIX, \
                     azure://CONTAINER/PREFIX?account=NAME or file:///FOLDER";

const PARAMETERS: &str = "s3 takes region, endpoint, addressing, checksum, sse and kms_key, \
                          azure takes account and endpoint, and gs takes endpoint";

/// A kind of store.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Service {
    #[default]
    Folder,
    S3,
    Azure,
    Google,
}

/// Credentials from Consul's `snapshot_agent`. A URL never has any, so it can be shown.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Credentials {
    /// The id of an AWS access key.
    pub id: String,
    pub key: Secret,
    pub session_token: Option<Secret>,
}

/// A folder, or a prefix in a bucket.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Location {
    pub service: Service,
    /// Empty for a folder.
    pub bucket: String,
    /// The parts of the prefix, or of the folder's path.
    pub path: Vec<String>,
    pub account: Option<String>,
    pub region: Option<String>,
    pub endpoint: Option<String>,
    /// `virtual` puts the bucket into the host's name, and `path` into the path.
    pub addressing: Option<String>,
    /// `sha256` or `none`.
    pub checksum: Option<String>,
    /// The kind of server-side encryption, as S3's header names it.
    pub sse: Option<String>,
    pub kms_key: Option<String>,
    pub credentials: Option<Credentials>,
}

impl Service {
    const ALL: [Self; 4] = [Self::Folder, Self::S3, Self::Azure, Self::Google];

    const fn scheme(self) -> &'static str {
        match self {
            Self::Folder => "file",
            Self::S3 => "s3",
            Self::Azure => "azure",
            Self::Google => "gs",
        }
    }
}

impl Location {
    /// Tells this place from a copy of it. The other parameters are left out, because they may differ
    /// between servers that reach the same place.
    pub fn place(&self) -> String {
        let account = self.account.iter();
        let parts = account.chain([&self.bucket]).chain(&self.path);
        let parts: Vec<&str> = parts.map(String::as_str).collect();
        format!("{}://{}", self.service.scheme(), parts.join("/"))
    }

    /// The place with this name below this one. A slash at the end is ignored, and so is an empty name.
    pub fn below(&self, name: &str) -> Self {
        let mut below = self.clone();
        below
            .path
            .extend(name.split_terminator('/').map(str::to_owned));
        below
    }

    /// The path of a folder.
    pub fn folder(&self) -> PathBuf {
        format!("/{}", self.path.join("/")).into()
    }

    fn set(&mut self, name: &str, value: &str) -> Result<(), String> {
        let is_word = |c: char| c.is_ascii_alphanumeric() || c == '-';
        let is_name = !value.is_empty() && value.chars().all(is_word);
        let is_server = Url::parse(value).is_ok_and(|url| {
            ["http", "https"].contains(&url.scheme()) && !has_login(&url) && url.query().is_none()
        });
        let is_key = !value.is_empty() && value.chars().all(|c| is_word(c) || ":/_".contains(c));
        let valid_if = |is_valid: bool| {
            is_valid
                .then_some(())
                .ok_or_else(|| format!("has an invalid {name}"))
        };
        let one_of = |values: &[&str]| {
            valid_if(values.contains(&value))
                .map_err(|why| format!("{why}; use {}", values.join(" or ")))
        };
        let (slot, verdict) = match (name, self.service) {
            ("endpoint", Service::S3 | Service::Azure | Service::Google) => {
                let verdict =
                    valid_if(is_server).map_err(|why| format!("{why}: it is no http or https URL"));
                (&mut self.endpoint, verdict)
            }
            ("region", Service::S3) => (&mut self.region, valid_if(is_name)),
            ("addressing", Service::S3) => (&mut self.addressing, one_of(&["path", "virtual"])),
            ("checksum", Service::S3) => (&mut self.checksum, one_of(&["sha256", "none"])),
            ("sse", Service::S3) => (&mut self.sse, one_of(&["AES256", "aws:kms"])),
            ("kms_key", Service::S3) => (&mut self.kms_key, valid_if(is_key)),
            ("account", Service::Azure) => (&mut self.account, valid_if(is_name)),
            _ => return Err(format!("has an unknown parameter; {PARAMETERS}")),
        };
        *slot = Some(value.trim_end_matches('/').to_owned());
        verdict
    }
}

fn has_login(url: &Url) -> bool {
    !url.username().is_empty() || url.password().is_some()
}

/// The error completes a sentence that begins with the URL, and quotes no part of it.
impl FromStr for Location {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let unknown = || format!("is no place for backups; {FORMS}");
        let url = Url::parse(text).map_err(|_no_url| unknown())?;
        let mut services = Service::ALL.into_iter();
        let service = services.find(|service| service.scheme() == url.scheme());
        let service = service.filter(|_| text.contains("://") && url.fragment().is_none());
        let (service, bucket) = (service.ok_or_else(unknown)?, url.host_str().unwrap_or(""));
        if has_login(&url) {
            return Err("has a user or a password; credentials come from the machine".to_owned());
        }
        let is_letter = |c: char| c.is_ascii_alphanumeric() || "-._".contains(c);
        if url.port().is_some() {
            return Err("has a port; name the server with ?endpoint=URL".to_owned());
        } else if (service == Service::Folder) != bucket.is_empty()
            || !bucket.chars().all(is_letter)
        {
            return Err(unknown());
        }
        let path = percent_decode_str(url.path()).decode_utf8_lossy();
        if path.contains(char::is_control) {
            return Err("has a control character".to_owned());
        }
        let path = path.split('/').filter(|part| !part.is_empty());
        let mut location = Self {
            service,
            bucket: bucket.to_owned(),
            path: path.map(str::to_owned).collect(),
            ..Self::default()
        };
        for (name, value) in url.query_pairs() {
            location.set(&name, &value)?;
        }
        if service == Service::Azure && location.account.is_none() {
            return Err("lacks the storage account; add ?account=NAME".to_owned());
        }
        if location.kms_key.is_some() && location.sse.as_deref() != Some("aws:kms") {
            return Err("has a kms_key, which needs sse=aws:kms".to_owned());
        }
        Ok(location)
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}://{}", self.service.scheme(), self.bucket)?;
        for part in &self.path {
            let part = part.replace('%', "%25").replace('?', "%3F");
            write!(f, "/{}", part.replace('#', "%23"))?;
        }
        let given = [
            ("account", &self.account),
            ("region", &self.region),
            ("endpoint", &self.endpoint),
            ("addressing", &self.addressing),
            ("checksum", &self.checksum),
            ("sse", &self.sse),
            ("kms_key", &self.kms_key),
        ];
        let given = given.map(|(name, value)| Some((name, value.as_ref()?)));
        for (at, (name, value)) in given.into_iter().flatten().enumerate() {
            write!(f, "{}{name}={value}", if at == 0 { '?' } else { '&' })?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn url_is_shown_so_that_it_parses_again() {
        for text in [
            "s3://b",
            "s3://b/a/c?region=eu-west-1&endpoint=http://127.0.0.1:9000",
            "s3://b?addressing=virtual&checksum=none&sse=aws:kms&kms_key=alias/backups",
            "gs://b/100%25 ü%3F",
            "azure://c/p?account=a",
            "file:///var/backups",
        ] {
            assert_eq!(text.parse::<Location>().unwrap().to_string(), text);
        }
    }

    #[test]
    fn mistake_is_named_without_quoting_the_url() {
        for (text, words) in [
            ("/var/hush", "use s3://"),
            ("file://var/hush", "use s3://"),
            ("https://hush.example/b", "use s3://"),
            ("s3:///hush", "use s3://"),
            ("s3://hush!/b", "use s3://"),
            ("s3://id:hush@b", "a password"),
            ("s3://minio:9000/hush", "?endpoint="),
            ("s3://b?secret=hush", "unknown parameter"),
            ("s3://b?endpoint=http://a:hush@h", "no http or https URL"),
            ("s3://b?region=a/hush", "invalid region"),
            ("s3://b?sse=hush", "use AES256 or aws:kms"),
            ("s3://b?kms_key=hush", "needs sse=aws:kms"),
            ("azure://c/hush", "?account="),
        ] {
            let error = text.parse::<Location>().unwrap_err();
            assert!(error.contains(words) && !error.contains("hush"), "{error}");
        }
    }
}
