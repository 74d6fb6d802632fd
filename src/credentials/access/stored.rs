//! The tokens in the data directory: those that were set through the API, and the recovery token.
//!
//! A token that was set through the API may retire a configured one, which a restart must not bring
//! back. So it is stored, with a digest of the setting that it replaces, and lasts until that setting is
//! edited.

use std::collections::BTreeMap;

use quorate_base::acl::{AgentTokens, Secret, TokenSetting};
use quorate_base::datadir::{DataDir, DataDirError};
use quorate_base::types::NodeId;

/// Holds the tokens that were set through the API. Consul uses the same name and format.
const FILE: &str = "acl-tokens.json";
/// Holds the digests of the settings that those replace.
const REPLACED_RECORD: &str = "replaced-tokens";
/// Holds the recovery token of an agent that has none in its settings.
pub(crate) const RECOVERY_FILE: &str = "agent-recovery-token";

/// Tokens by the name of their setting.
pub(super) type Overrides = BTreeMap<String, Secret>;

/// The digest of the setting with this name.
pub(super) fn digest(configured: &AgentTokens, name: &str) -> Secret {
    let token = TokenSetting::parse(name).and_then(|setting| configured.get(setting));
    Secret::digest_of(token.map_or("", Secret::expose))
}

/// Reads the tokens that were set through the API. Unless they `outlast_edits`, it deletes those
/// whose setting has changed.
pub(super) fn load(
    dir: &DataDir,
    configured: &AgentTokens,
    outlast_edits: bool,
) -> Result<Overrides, DataDirError> {
    let replaced: Option<Overrides> = dir.load(REPLACED_RECORD)?;
    if replaced.is_none() && !outlast_edits {
        return Ok(Overrides::new());
    }
    let replaced = replaced.unwrap_or_default();
    let mut overrides = read(dir)?;
    // Consul's file has an empty entry for a token that was never set.
    overrides.retain(|name, token| !token.expose().is_empty() || replaced.contains_key(name));
    overrides
        .retain(|name, _| outlast_edits || replaced.get(name) == Some(&digest(configured, name)));
    if digests(&overrides, configured) != replaced {
        store(dir, &overrides, configured)?;
    }
    Ok(overrides)
}

pub(super) fn store(
    dir: &DataDir,
    overrides: &Overrides,
    configured: &AgentTokens,
) -> Result<(), DataDirError> {
    // After a crash in between, the record then vouches for no token that the file has had before.
    let json = serde_json::json!(overrides).to_string();
    dir.put_file("", FILE, json.as_bytes(), true)?;
    dir.store(REPLACED_RECORD, &digests(overrides, configured))
}

fn digests(overrides: &Overrides, configured: &AgentTokens) -> Overrides {
    let names = overrides.keys();
    names
        .map(|name| (name.clone(), digest(configured, name)))
        .collect()
}

fn read(dir: &DataDir) -> Result<Overrides, DataDirError> {
    let Some(bytes) = dir.file(FILE)? else {
        return Ok(Overrides::new());
    };
    let damaged = || DataDirError::Damaged {
        path: dir.path().map_or_default(|dir| dir.join(FILE)),
        why: "it is not a JSON object of the agent's tokens",
    };
    let stored: Overrides =
        serde_json::from_slice(&bytes).map_err(|_may_quote_a_token| damaged())?;
    let known = stored
        .into_iter()
        .filter_map(|(name, token)| match TokenSetting::parse(&name) {
            Some(setting) => Some(Ok((setting.name().to_owned(), token))),
            None => (!token.expose().is_empty()).then(|| Err(damaged())),
        });
    known.collect()
}

/// The stored recovery token, or a new one.
pub(super) fn recovery_token(dir: &DataDir) -> Result<Secret, DataDirError> {
    let stored =
        String::from_utf8(dir.file(RECOVERY_FILE)?.unwrap_or_default()).unwrap_or_default();
    // What is left of a token that was cut short could be guessed.
    if stored.trim().parse::<NodeId>().is_ok() {
        return Ok(stored.trim().into());
    }
    let token = NodeId::random(rand::random()).to_string();
    dir.put_file("", RECOVERY_FILE, token.as_bytes(), true)?;
    Ok(token.as_str().into())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_default(token: &str) -> AgentTokens {
        let mut tokens = AgentTokens::default();
        tokens.set(TokenSetting::Default, token);
        tokens
    }

    #[test]
    fn stored_token_lasts_until_its_setting_is_edited() {
        let old = with_default("old");
        let edited = with_default("edited");
        // An empty token retires the configured one too.
        for token in ["new", ""] {
            let folder = tempfile::tempdir().unwrap();
            let dir = DataDir::open(quorate_base::host::Location::real(folder.path())).unwrap();
            let set = [("default".into(), token.into())].into();
            store(&dir, &set, &old).unwrap();
            assert_eq!(load(&dir, &old, false).unwrap(), set);
            assert_eq!(load(&dir, &edited, true).unwrap(), set);
            assert!(load(&dir, &old, false).unwrap().is_empty());
            assert!(load(&dir, &edited, false).unwrap().is_empty());
        }
    }

    #[test]
    fn bytes_of_the_record_are_pinned() {
        quorate_formats::pin::<Overrides>("record-replaced-tokens");
    }
}
