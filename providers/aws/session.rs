//! Gives a role's session the name of [`Io::with_aws_session_name`], where the SDK would make one up
//! from the time.

use aws_config::ConfigLoader;
use aws_config::web_identity_token::StaticConfiguration;

use crate::Io;

/// The web identity of the environment with that name, unless the environment has a name.
pub(super) fn of_web_identity(io: &Io) -> Option<StaticConfiguration> {
    let value = |name| io.environment().value(name);
    let default = io.aws_session_name.clone()?;
    Some(StaticConfiguration {
        web_identity_token_file: value("AWS_WEB_IDENTITY_TOKEN_FILE")?.into(),
        role_arn: value("AWS_ROLE_ARN")?,
        session_name: value("AWS_ROLE_SESSION_NAME").unwrap_or(default),
    })
}

/// Adds the name to the selected profile, if that has a role but no name for its session.
#[expect(
    deprecated,
    clippy::default_trait_access,
    reason = "these types have their names in crates that only the SDK depends on"
)]
pub(super) async fn name_in_profile(io: &Io, loader: ConfigLoader) -> ConfigLoader {
    use aws_config::profile::profile_file::{ProfileFileKind, ProfileFiles};
    let Some(name) = &io.aws_session_name else {
        return loader;
    };
    let (disk, variables, files) = (Default::default(), Default::default(), Default::default());
    let profiles = aws_config::profile::load(&disk, &variables, &files, None).await;
    let unnamed = profiles
        .ok()
        .filter(|it| it.get("role_arn").is_some() && it.get("role_session_name").is_none());
    let Some(profiles) = unnamed else {
        return loader;
    };
    let profile = profiles.selected_profile();
    let added = format!("[{profile}]\nrole_session_name = {name}\n");
    let files = ProfileFiles::builder()
        .include_default_config_file(true)
        .include_default_credentials_file(true)
        .with_contents(ProfileFileKind::Credentials, added);
    loader.profile_files(files.build())
}
