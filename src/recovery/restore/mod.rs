//! Watches the store for backups, and carries out what `quorate_backup::decide` makes of it (ADR 62).

pub(crate) mod advice;
pub(crate) mod at_bootstrap;
mod clients;
pub(crate) mod cloud;
pub(crate) mod hold;
mod member;
pub(crate) mod observe;
pub(crate) mod partners;
pub(crate) mod role;
mod uninitialised;
