//! One module for each page, with the action of its form.

pub(crate) mod audit;
mod backups;
pub(crate) mod branches;
mod concurrency;
pub(crate) mod dead_letters;
pub(crate) mod ledger;
pub(crate) mod moving;
pub(crate) mod namespace;
pub(crate) mod new_plan;
pub(crate) mod operation;
pub(crate) mod overview;
pub(crate) mod plan_action;
mod plan_forecast;
pub(crate) mod plans;
pub(crate) mod preflight;
pub(crate) mod settings;
pub(crate) mod timeline;
