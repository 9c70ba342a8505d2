//! The defaults that a pipeline keeps from its earlier starts, so that neither an upgrade nor a change of Doris alters
//! its data.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{Backend, Store, StoreError, StoredState, encode};
use crate::config::Config;
use crate::config::naming::Naming;

pub(super) const DEFAULTS: &str = "defaults";

/// What applies to a pipeline where its file is silent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Defaults {
    /// Whether `sink.format` is `auto`, rather than `json`.
    pub(crate) has_auto_format: bool,
    /// Whether the last run has followed cascades where the file did not say.
    pub(crate) follows_cascades: bool,
    /// Whether zero dates become NULL, rather than an error.
    pub(crate) nulls_zero_dates: bool,
    /// Set once `sink.delivery` has defaulted to `label`.
    pub(crate) has_chosen_labels: bool,
    /// The names that Doris gets. The first start that reaches Doris chooses it.
    pub(crate) naming: Option<Naming>,
    /// The `sink.hash_version` of the last run.
    pub(crate) hash_version: u8,
    /// Whether the stored shape settings were evaluated in the legacy dialect. The next start corrects their targets.
    pub(crate) has_legacy_expressions: bool,
    /// Whether targets may have rows that were selected and computed by comparing text by bytes.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub(crate) has_bytewise_rows: bool,
    /// Whether the last run has compared text by bytes.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub(crate) ran_bytewise: bool,
    /// The time zone of the targets. The first start chooses it, unless the file does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) time_zone: Option<String>,
    /// Whether that zone was neither taken from a server nor chosen by the file.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub(crate) has_old_zone: bool,
    /// See [`ValueSettings::old_forms`](crate::config::ValueSettings::old_forms).
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) old_forms: BTreeSet<String>,
    /// Whether `schema.reloads` is `keep`.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub(crate) keeps_reloads: bool,
    /// Whether a connection to the source has used TLS.
    #[serde(default)]
    pub(crate) has_source_tls: bool,
    /// Whether a connection to the SQL port of Doris has used TLS.
    #[serde(default)]
    pub(crate) has_doris_tls: bool,
}

/// Those of a new pipeline.
impl Default for Defaults {
    fn default() -> Self {
        Self {
            has_auto_format: true,
            follows_cascades: true,
            nulls_zero_dates: true,
            has_chosen_labels: false,
            naming: None,
            hash_version: 2,
            has_legacy_expressions: false,
            has_bytewise_rows: false,
            ran_bytewise: false,
            time_zone: None,
            has_old_zone: false,
            old_forms: BTreeSet::new(),
            keeps_reloads: false,
            has_source_tls: false,
            has_doris_tls: false,
        }
    }
}

impl Defaults {
    /// Fills in what the file does not set. `check` and `run` both use this.
    pub(crate) fn apply(&self, config: &Config) -> Config {
        let mut config = config.clone();
        if self.keeps_reloads {
            config.keep_reloads_by_default();
        }
        config
            .with_default_zone(self.time_zone.as_ref().and_then(|name| name.parse().ok()))
            .with_old_forms(self.old_forms.clone())
            .with_default_format(self.has_auto_format)
            .with_default_for_zero_dates(self.nulls_zero_dates)
            .with_default_hash_version(self.hash_version)
            .with_bytewise_rows(self.has_bytewise_rows)
            .with_naming(self.naming.clone())
    }

    /// Tells `config` and its clones where earlier runs have used TLS. Call this before the first connection.
    pub(crate) fn restore_tls(&self, config: &Config) {
        if self.has_source_tls {
            config.source.tls_latch.set();
        }
        if self.has_doris_tls
            && let Some(doris) = config.sink.doris()
        {
            if !doris.tls_latch.is_set() {
                doris.idle_sessions.clear();
            }
            doris.tls_latch.set();
        }
    }

    /// Records where the connections of `config` have used TLS.
    pub(crate) fn note_tls(&mut self, config: &Config) {
        self.has_source_tls |= config.source.tls_latch.is_set();
        self.has_doris_tls |= config.sink.doris().is_some_and(|doris| doris.tls_latch.is_set());
    }

    /// Whether the pipeline has run with the default `sink.delivery` of two-phase commit, and can do so on every cluster.
    pub(crate) fn keeps_two_phase(&self, state: &StoredState) -> bool {
        let only_appends = state.targets.iter().all(|target| target.mode.is_history());
        state.source.is_some() && only_appends && !self.has_chosen_labels
    }
}

impl<B: Backend + ?Sized> Store<B> {
    pub(crate) fn defaults(&self) -> Result<Defaults, StoreError> {
        Ok(self.decoded(DEFAULTS)?.unwrap_or_default())
    }

    pub(crate) fn set_defaults(&mut self, defaults: &Defaults) -> Result<(), StoreError> {
        if self.defaults()? == *defaults {
            return Ok(());
        }
        self.stage(&[encode(DEFAULTS, defaults)?], &[])
    }
}
