//! Transaction error messages of each release, and of the meta-service in decoupled mode.

use super::accounts::{Privilege, Privileges};
use super::options::Release;
use super::refusal::Refusal;
use super::txn::{BeginError, Step, TxnError, TxnState};

/// Selects the messages of a release and deployment mode.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Wording {
    pub(crate) release: Release,
    pub(crate) cloud: bool,
}

/// Why a load could not begin, in the order of the checks.
#[derive(Debug)]
pub(crate) enum LoadRefused {
    UnknownDb(String),
    UnknownTable(String),
    /// An out-of-range timeout, in seconds.
    Timeout(i64),
    DataQuota(String),
    LabelFormat(String),
    /// The transaction manager's error, with the load's label and the database ID.
    Begin(BeginError, String, i64),
}

/// The `ExistingJobStatus` in a load's reply when a transaction in this state already uses the label.
pub(crate) fn job_status(state: TxnState) -> &'static str {
    match state {
        TxnState::Prepare => "RUNNING",
        TxnState::PreCommitted => "PRECOMMITTED",
        _ => "FINISHED",
    }
}

/// The allowed load timeouts, in seconds.
pub(crate) const TIMEOUTS: std::ops::RangeInclusive<i64> = 1..=259_200;

impl Wording {
    /// Formats a list of privileges for an "access denied" message. Any one of them would be sufficient.
    pub(crate) fn privileges(self, rights: Privileges) -> String {
        let names = rights.list().map(Privilege::name);
        if self.release < Release::V3_0 {
            names.map(|name| format!("{name} ")).collect()
        } else {
            names.collect::<Vec<_>>().join(",")
        }
    }

    /// The message for an account that has none of these privileges.
    pub(crate) fn denied(self, rights: Privileges) -> String {
        let privileges = self.privileges(rights);
        format!("Access denied; you need (at least one of) the {privileges} privilege(s) for this operation")
    }

    /// The error that a BE relays for a missing LOAD privilege.
    pub(crate) fn denied_to_load(self) -> Refusal {
        let privileges = self.privileges(Privileges::LOAD);
        Refusal::front_end(format!(
            "Access denied; you need (at least one of) the (priv predicate: OR, {privileges}) privilege(s) for this operation"
        ))
    }

    /// The error for an unknown table.
    pub(crate) fn no_table(self, which: &str) -> Refusal {
        if self.release < Release::V3_0 {
            Refusal::missing(format!("unknown table, {which}")).with_code("ANALYSIS_ERROR")
        } else {
            Refusal::missing(format!("table not found, {which}"))
        }
    }

    /// The regular expression for labels, and whether `label` matches it.
    fn label_rule(self, label: &str) -> (&'static str, bool) {
        let letters = self.release >= Release::V4_0;
        let fits = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | ':') || letters && c.is_alphabetic();
        let regex = if letters { r"^[\-_A-Za-z0-9:\p{L}]{1,128}$" } else { "^[-_A-Za-z0-9:]{1,128}$" };
        (regex, (1..=128).contains(&label.encode_utf16().count()) && label.chars().all(fits))
    }

    /// Whether a label may be used.
    pub(crate) fn accepts_label(self, label: &str) -> bool {
        self.label_rule(label).1
    }

    pub(crate) fn refused(self, refused: &LoadRefused) -> Refusal {
        Refusal::front_end(match refused {
            LoadRefused::UnknownDb(db) => {
                let text = format!("unknown database, database={db}");
                return if self.release < Release::V3_0 { Refusal::front_end(text) } else { Refusal::missing(text) };
            }
            LoadRefused::UnknownTable(table) => return self.no_table(&format!("tableName={table}")),
            LoadRefused::Timeout(seconds) => {
                let (min, max) = (TIMEOUTS.start(), TIMEOUTS.end());
                let rule = match (self.release < Release::V4_0, seconds < min) {
                    (true, _) => format!("between {min} and {max} seconds"),
                    (false, true) => format!("be higher than Config.min_load_timeout_second: {min}"),
                    (false, false) => format!("be lower than Config.max_stream_load_timeout_second: {max}"),
                };
                format!("Invalid timeout: {seconds}. Timeout should {rule}")
            }
            LoadRefused::DataQuota(db) => format!("Database[{db}] data size exceeds quota[1024.000 TB]"),
            LoadRefused::LabelFormat(label) => {
                format!("Label format error. regex: {}, label: {label}", self.label_rule(label).0)
            }
            LoadRefused::Begin(BeginError::LabelUsed { txn_id, state }, label, _) => {
                let status = match (self.cloud, self.release < Release::V3_0) {
                    (true, _) => format!(", status=[{}]", of_meta_service(*state)),
                    (false, true) => String::new(),
                    (false, false) => format!(", status [{state}]."),
                };
                let text = format!("Label [{label}] has already been used, relate to txn [{txn_id}]{status}");
                return Refusal::front_end(text).with_code("LABEL_ALREADY_EXISTS");
            }
            LoadRefused::Begin(BeginError::WornOut, label, _) => {
                format!("too many aborted txn for label={label} txn_id=0, please check your data quality")
            }
            LoadRefused::Begin(BeginError::TooMany { running, limit }, _, db) => {
                format!("current running txns on db {db} is {running}, larger than limit {limit}")
            }
            LoadRefused::Begin(BeginError::Publishing { table_id, limit }, ..) => {
                format!("current committed txns on table {table_id} is {limit}, larger than limit {limit}")
            }
        })
    }

    /// The error of a commit or an abort. Its status is `ANALYSIS_ERROR` unless a partition could not be created.
    pub(crate) fn failed(self, error: &TxnError) -> Refusal {
        let text = match error {
            TxnError::Denied(None) => return self.denied_to_load(),
            TxnError::Denied(Some(text)) => text.clone(),
            TxnError::UnknownDb(db) => format!("unknown database, database={db}"),
            TxnError::TableId(id) => return self.no_table(&format!("tableId={id}")).with_code("ANALYSIS_ERROR"),
            TxnError::TooManyPartitions(count, limit) if self.release <= Release::V3_0 => {
                return Refusal::runtime(format!(
                    "create partition failed. partition numbers {count} will exceed limit variable \
                     max_auto_partition_num {limit}"
                ));
            }
            TxnError::TooManyPartitions(count, limit) => {
                return Refusal::runtime(format!(
                    "partition numbers {count} exceeded limit of variable max_auto_partition_num {limit}"
                ));
            }
            TxnError::PartitionNotCreated(why) => {
                return Refusal::runtime(format!("create partition failed. error:errCode = 2, detailMessage = {why}"));
            }
            TxnError::NoQuorum(text) => text.clone(),
            TxnError::TableName(name) => {
                return self.no_table(&format!("tableName={name}")).with_code("ANALYSIS_ERROR");
            }
            TxnError::NotFound(_, Step::PreCommit) => "transaction not found".into(),
            TxnError::NotFound(id, Step::Commit) => format!("transaction [{id}] not found."),
            TxnError::NotFound(id, _) => format!("transaction [{id}] not found"),
            TxnError::NotRunning(label) if !self.cloud => format!("running transaction not found, label={label}"),
            TxnError::UnknownLabel(label) | TxnError::NotRunning(label) => {
                format!("transaction not found, label={label}")
            }
            TxnError::Wrong { id, state, reason, step } => self.wrong(*id, *state, reason, *step),
        };
        Refusal::front_end(text)
    }

    /// The error of a commit or abort request in database `db`. In decoupled mode, the BE aborts without the FE.
    pub(crate) fn second_phase_failed(self, error: &TxnError, db: i64) -> Refusal {
        let (true, TxnError::Wrong { id, state, step, .. }) = (self.cloud, error) else { return self.failed(error) };
        let already = |state| format!("transaction [{id}] is already {state}, db_id={db}");
        match (step, state) {
            (Step::Abort, TxnState::Aborted) => {
                Refusal::internal(format!("failed to abort txn: {}", already("aborted")))
            }
            (Step::Abort, _) => Refusal::internal(format!("failed to abort txn: {}", already("VISIBLE"))),
            (_, TxnState::Aborted) => Refusal::front_end(already("aborted")),
            _ => self.failed(error),
        }
    }

    fn wrong(self, id: i64, state: TxnState, reason: &str, step: Step) -> String {
        let lower = state.name().to_ascii_lowercase();
        match (step, state) {
            (Step::PreCommit, TxnState::Aborted) => reason.to_owned(),
            (Step::PreCommit, _) => format!("transaction is already {lower}"),
            (Step::Abort, TxnState::Aborted) => {
                format!("transaction [{id}] is already aborted, abort reason: {reason}")
            }
            (Step::Abort, _) => format!("transaction [{id}] is already {state}, could not abort."),
            (_, TxnState::Aborted) => format!("transaction [{id}] is already aborted. abort reason: {reason}"),
            (_, TxnState::Prepare) => format!("transaction [{id}] is prepare, not pre-committed."),
            _ => format!("transaction [{id}] is already {lower}, not pre-committed."),
        }
    }
}

/// A state as the meta-service names it.
fn of_meta_service(state: TxnState) -> &'static str {
    match state {
        TxnState::Prepare => "TXN_STATUS_PREPARED",
        TxnState::PreCommitted => "TXN_STATUS_PRECOMMITTED",
        TxnState::Committed => "TXN_STATUS_COMMITTED",
        TxnState::Visible => "TXN_STATUS_VISIBLE",
        TxnState::Aborted => "TXN_STATUS_ABORTED",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wording(release: Release) -> Wording {
        Wording { release, cloud: false }
    }

    #[test]
    fn error_messages_depend_on_the_release() {
        let used = || BeginError::LabelUsed { txn_id: 7, state: TxnState::Visible };
        let begin = |error| LoadRefused::Begin(error, "L".into(), 9);
        for (refused, of_2_1, of_3_0, of_4_0) in [
            (
                LoadRefused::UnknownDb("d".into()),
                "ANALYSIS_ERROR unknown database, database=d",
                "NOT_FOUND unknown database, database=d",
                "NOT_FOUND unknown database, database=d",
            ),
            (
                LoadRefused::UnknownTable("t".into()),
                "ANALYSIS_ERROR unknown table, tableName=t",
                "NOT_FOUND table not found, tableName=t",
                "NOT_FOUND table not found, tableName=t",
            ),
            (
                LoadRefused::Timeout(0),
                "ANALYSIS_ERROR Invalid timeout: 0. Timeout should between 1 and 259200 seconds",
                "ANALYSIS_ERROR Invalid timeout: 0. Timeout should between 1 and 259200 seconds",
                "ANALYSIS_ERROR Invalid timeout: 0. Timeout should be higher than Config.min_load_timeout_second: 1",
            ),
            (
                begin(used()),
                "LABEL_ALREADY_EXISTS Label [L] has already been used, relate to txn [7]",
                "LABEL_ALREADY_EXISTS Label [L] has already been used, relate to txn [7], status [VISIBLE].",
                "LABEL_ALREADY_EXISTS Label [L] has already been used, relate to txn [7], status [VISIBLE].",
            ),
        ] {
            for (release, want) in [(Release::V2_1, of_2_1), (Release::V3_0, of_3_0), (Release::V4_0, of_4_0)] {
                let told = wording(release).refused(&refused);
                assert_eq!(format!("{} {}", told.code, told.text), want, "{release:?}");
            }
        }
        let cloud = Wording { release: Release::V4_0, cloud: true };
        assert!(cloud.refused(&begin(used())).text.ends_with("relate to txn [7], status=[TXN_STATUS_VISIBLE]"));
        assert_eq!(cloud.failed(&TxnError::NotRunning("L".into())).text, "transaction not found, label=L");
    }

    #[test]
    fn non_ascii_labels_need_4_0() {
        let (old, new) = (wording(Release::V3_0), wording(Release::V4_0));
        for (label, before, now) in [
            ("a:b-c_d", true, true),
            ("größe", false, true),
            ("a.b", false, false),
            ("", false, false),
            ("a b", false, false),
        ] {
            assert_eq!((old.accepts_label(label), new.accepts_label(label)), (before, now), "{label}");
        }
        assert!(old.accepts_label(&"x".repeat(128)) && !old.accepts_label(&"x".repeat(129)));
    }
}
