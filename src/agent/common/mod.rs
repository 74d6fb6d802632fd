//! What all other folders of the agent use.

pub(crate) mod tasks;
