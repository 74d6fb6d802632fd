//! What an operator does: settings, commands, monitoring and maintenance.

mod autopilot;
mod commands;
mod config_files;
mod consul_directory;
mod file_access;
mod gossip_keys;
mod keyring;
mod lock_signals;
mod operator;
mod refusals;
mod reloading;
mod remedies;
mod removed;
pub(crate) mod rounds;
mod service_manager;
mod settings;
mod stopping;
mod telemetry;
mod watching;
