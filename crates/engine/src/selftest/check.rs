//! Defines a check.

use futures_util::future::LocalBoxFuture;

use super::context::Context;
use super::verdict::Verdict;

/// What the report says about a check.
#[derive(Debug)]
pub(super) struct Description {
    /// `group.check`. Programs read it, so it must not change.
    pub(super) name: &'static str,
    /// What is true if the check passes.
    pub(super) expects: &'static str,
    /// What happens to a pipeline if the check fails.
    pub(super) consequence: &'static str,
}

/// How often a check runs.
#[derive(Clone, Copy, Debug)]
pub(super) enum Scope {
    Cluster,
    /// Once for each address in `sink.fe`, without failover to the others.
    EachFe,
    /// Once for each address in `sink.sql`, without failover to the others.
    EachSqlPort,
}

type Run = for<'c> fn(&'c Context<'c>) -> LocalBoxFuture<'c, Verdict>;

#[derive(Debug)]
pub(super) struct Check {
    pub(super) about: Description,
    pub(super) scope: Scope,
    pub(super) run: Run,
}

impl Check {
    pub(super) const fn new(name: &'static str, expects: &'static str, consequence: &'static str, run: Run) -> Self {
        Self { about: Description { name, expects, consequence }, scope: Scope::Cluster, run }
    }

    pub(super) const fn on(self, scope: Scope) -> Self {
        Self { scope, ..self }
    }
}
