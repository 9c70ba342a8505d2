//! Why runs end for good, and why tables are left out: each reason with a code that stays, its cause and the way on.
//! docs/troubleshooting.md is made of them.

use core::fmt;

macro_rules! reasons {
    ($($name:ident $code:literal $title:literal $cause:literal $way:literal;)*) => {
        /// Why a run ended for good, or a table is left out.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[non_exhaustive]
        pub enum StopReason {
            $(#[doc = $title] $name,)*
        }

        impl StopReason {
            /// All of them, by their codes.
            pub const ALL: &[Self] = &[$(Self::$name),*];

            /// Such as `E0103`. It never means anything else.
            #[must_use]
            pub const fn code(self) -> &'static str {
                match self { $(Self::$name => $code,)* }
            }

            /// What happened, in a few words.
            #[must_use]
            pub const fn title(self) -> &'static str {
                match self { $(Self::$name => $title,)* }
            }

            /// How it comes to that.
            #[must_use]
            pub const fn cause(self) -> &'static str {
                match self { $(Self::$name => $cause,)* }
            }

            /// What to do.
            #[must_use]
            pub const fn way_on(self) -> &'static str {
                match self { $(Self::$name => $way,)* }
            }
        }
    };
}

reasons! {
    Preflight "E0001" "something is in the way of the run"
        "A setting, a right or a table of the source or of Doris is not as the configuration needs it. Nothing was changed."
        "Each line names its statement or setting. `millstream check` lists all of them at once.";
    SourceRefuses "E0101" "the source refuses a login, a right or a statement"
        "The account of `source.url` may not do what the message says, or the server has turned something off since the start."
        "Run the GRANT that the message names, then start again. Least rights for each server: [the source](source.md).";
    OtherSource "E0102" "the source is another server, or has lost transactions"
        "`source.url` leads to a server without the history that was replicated: another one, a replica that is behind for good, a restored \
         backup, or a log that was reset. Nothing was written from it."
        "Point `source.url` at the right server. Where the old history is gone: `millstream resync -c FILE --all --truncate`, then run.";
    LogPurged "E0103" "binlogs that are needed are gone"
        "The pipeline stood still for longer than the source keeps its logs, or a transaction stayed prepared for longer than that."
        "`millstream resync -c FILE --all --truncate`, then run: every table is read again. Keep logs for longer \
         (`binlog_expire_logs_seconds`; on managed servers their own setting).";
    GtidsTurnedOff "E0104" "the source has turned GTIDs off"
        "The pipeline began with `gtid_mode = ON`, and knows its place by GTIDs alone."
        "Set `gtid_mode = ON` again, or have every table read again: `millstream resync -c FILE --all --truncate`, then run.";
    StartPosition "E0105" "a position cannot be used"
        "`source.start` or `--until` names a place that the source does not have, or in a form that it does not know."
        "Name a GTID set where `gtid_mode = ON`, and a file with an offset elsewhere.";
    PreparedXa "E0106" "an XA transaction was not seen whole"
        "Rows of an XA transaction come at its commit. It was prepared before the pipeline could see it, or cannot be listed or kept."
        "Commit or roll back what `XA RECOVER` lists, and `GRANT XA_RECOVER_ADMIN`. If the run stopped in the stream, have every table read again: \
         `millstream resync -c FILE --all --truncate`, then run.";
    UnreadableLog "E0107" "the binlog has an event that cannot be followed"
        "An event is damaged, of a kind that has no rows to follow, or does not fit its table. The message names file, offset and reason."
        "Look at it with `millstream binlog FILE --start-position OFFSET`. To go on from today: `millstream resync -c FILE --all --truncate`, then run. \
         Where the log is sound, please report it.";
    Statement "E0108" "a statement changed a table in a way that is not followed"
        "A change that a session logged as a statement (`binlog_format` other than ROW), or a schema change that may not be followed by itself \
         ([which](schema-changes.md)). Everything before it is delivered."
        "Run the `millstream resync` command that `millstream status` shows for a quarantined target, or that the message names. Let no \
         session log statements.";
    PartialRows "E0109" "a row was logged without columns that are needed"
        "`binlog_row_image` is not FULL, or the server leaves generated columns out, and the target needs whole rows."
        "Set `binlog_row_image = FULL` for every session, or exclude the generated column; then have the table read again.";
    KeyOrder "E0110" "the order of a table's keys is not what it was"
        "The source orders text by another version of a collation than when the table's snapshot began, or does not tell."
        "`millstream resync -c FILE DB.TABLE`, with `--truncate` for append targets.";
    SnapshotRow "E0111" "a row of a snapshot cannot be read"
        "The source sent a value that does not fit its column, or its session was changed under the run."
        "Read the row that the message names with the `mysql` client. Where it is sound, please report it.";
    DorisRefuses "E0201" "Doris refuses a login, a right or a request"
        "The account of `sink.user` may not do what the message says, or Doris does not take the request for good."
        "Run the GRANT that the message names, then start again: [the account](sink-doris.md#the-account).";
    TargetChanged "E0202" "a target table is not what it must be"
        "It is gone, has other columns or another mode than its source needs, or no route leads to it any more."
        "For a quarantined target, run the command that `millstream status` shows. If the run has stopped, alter the table as the message \
         says, or run `millstream resync -c FILE --truncate DB.TABLE`.";
    TargetHasRows "E0203" "a target table has rows, and the pipeline is new"
        "Nobody said what should become of them."
        "`sink.on_existing = \"truncate\"` empties such tables, `\"keep\"` writes on top of them.";
    LoadRefused "E0204" "Doris does not take a table's loads"
        "It refuses rows or the table again and again, or has not taken a load for a quarter of an hour while it takes those of others."
        "The reason quotes Doris. Fix that. Then start the run again if it has stopped, or run the command that `millstream status` shows \
         for a quarantined target.";
    ValueRefused "E0205" "a value has no faithful form in Doris"
        "An impossible date, a text above the limit of STRING, or one that is no text in its character set."
        "`sink.on_invalid_date`, `sink.string_limit` ([types](types.md)), or `exclude` for the column, and start again. Or fix the row in the \
         source; if the run has stopped, `millstream resync -c FILE --truncate DB.TABLE` then skips its old value. For a quarantined target, \
         run the command that `millstream status` shows.";
    Quarantined "E0206" "too many targets are quarantined to go on"
        "Every target is quarantined, or one of an atomic database, which needs all of its tables."
        "Fix the cause, then run the `millstream resync` command that `millstream status` shows.";
    TransactionsChanged "E0207" "somebody changed Doris' transactions by hand"
        "A later load of a table is visible, and an earlier one is not."
        "`millstream resync -c FILE --all --truncate`, then run.";
    TooManyLoads "E0208" "one transaction needs too many loads"
        "A transaction of the source is larger than 65,536 loads of the configured size."
        "Raise `sink.flush.bytes` and `memory`.";
    OldState "E0301" "the state directory is an old copy"
        "An earlier copy was put back, or the state file was lost, and the targets hold rows that it does not know of."
        "Put the latest copy back. Where there is none: `millstream resync -c FILE --all --truncate`, then run.";
    TakenOver "E0302" "another millstream has taken the pipeline over"
        "Two engines run the same pipeline, on copies of its state directory."
        "Run one of them alone.";
    OtherPipeline "E0303" "the state directory belongs to another pipeline"
        "`name` and `state.dir` do not go together."
        "Use another `state.dir`, or the old name.";
    StateDirectory "E0304" "the state directory cannot be used"
        "The disk is full, the directory belongs to somebody else, or another process runs on it."
        "Make room, or put the owner right; then start again. Nothing is lost.";
    StateDamaged "E0305" "the state is damaged"
        "The disk lost what was written, or somebody edited a file there."
        "Put the latest copy of the directory back, or remove it and start with `sink.on_existing = \"truncate\"`.";
    OutputFile "E0306" "the output of JSON lines cannot be used"
        "Nobody reads standard output any more, the disk is full, or the file is not the one that the state knows."
        "Bring the file back or name an empty one; then start again.";
    StateStore "E0307" "the state is not to be had where the configuration says"
        "The store of `state.url` refuses the keys or does not keep its conditions, a later release wrote the state, or the state was moved."
        "The message names the setting. `millstream check` tries the store; `millstream state move` carries a state there and back.";
    TableRefused "E0401" "a table cannot be captured"
        "It has no key that its targets need, a type that is not taken, or settings in `[[table]]` that do not fit it."
        "The message names the setting. `!database.table` in `source.tables` leaves it out.";
    StoppedInside "E0501" "the run was asked to stop and could not finish its epoch"
        "The source, Doris or a long transaction did not end within `shutdown_timeout`, or a second signal came."
        "Start again: what was not committed comes again, once.";
    Unreachable "E0502" "a server could not be reached at the start"
        "A run that has an end (`--until`, `snapshot.mode = \"only\"`) waits for the source and for Doris no longer than `connect_timeout`."
        "Check the address and that the server runs, then start again; or raise `connect_timeout`.";
    Fault "E0901" "a fault of millstream or of the system"
        "What should not happen has happened."
        "Start again, which is safe, and please report it.";
}

impl StopReason {
    /// The reason of a code, whatever the case of its letter.
    #[must_use]
    pub fn parse(code: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|reason| reason.code().eq_ignore_ascii_case(code))
    }

    /// The reason of a text that was [marked](Self::marked).
    pub(crate) fn of_marked(text: &str) -> Option<Self> {
        Self::parse(text.strip_suffix(')')?.rsplit_once('(')?.1)
    }

    /// A text that ends with the code.
    pub(crate) fn marked(self, text: &str) -> String {
        format!("{text} ({})", self.code())
    }
}

/// What `millstream explain` prints.
impl fmt::Display for StopReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}\n\n{}\n\nWhat to do: {}", self.code(), self.title(), self.cause(), self.way_on())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::fmt::Write as _;

    use super::*;

    #[test]
    fn codes_are_their_own_and_in_order() {
        let codes: Vec<_> = StopReason::ALL.iter().map(|reason| reason.code()).collect();
        assert_eq!(
            codes.iter().collect::<BTreeSet<_>>().into_iter().collect::<Vec<_>>(),
            codes.iter().collect::<Vec<_>>()
        );
        assert_eq!(StopReason::parse("e0103"), Some(StopReason::LogPurged));
        assert_eq!(StopReason::parse("0103"), None);
    }

    /// `MILLSTREAM_BLESS=1` writes the page anew.
    #[test]
    fn the_page_has_a_section_for_each() {
        let mut page = "# Troubleshooting\n\nWhat ends a run for good, or leaves a table out, has a code at its end. `millstream explain E0103` prints its section, \
                        too.\nA connection that is lost, and a cluster that is busy, end nothing: the run tries again by itself.\n"
            .to_owned();
        for reason in StopReason::ALL {
            write!(
                page,
                "\n## {}: {}\n\n{}\n\n**What to do**: {}\n",
                reason.code(),
                reason.title(),
                reason.cause(),
                reason.way_on()
            )
            .unwrap();
        }
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/troubleshooting.md");
        if std::env::var_os("MILLSTREAM_BLESS").is_some() {
            std::fs::write(path, &page).unwrap();
        }
        assert_eq!(std::fs::read_to_string(path).unwrap_or_default(), page, "MILLSTREAM_BLESS=1 writes it");
    }
}
