//! What is under way for target tables since tables of the source have changed. Each part has a value of its own beside that of its
//! target or table.

use std::collections::{BTreeMap, BTreeSet};

use millstream_doris_sink::client::SchemaStep;
use millstream_doris_sink::types::DorisType;
use serde::{Deserialize, Serialize};

use crate::checkpoint::{Backend, Store, StoreError, StoredTable, StoredTarget, decode, encode, kept, schema, state};
use crate::delivery::{SourceOffset, TableMode, TargetNo, TargetState, TxnId};
use crate::schema::migration::{Migrations, belongs_to};

const ALTERING: &str = "altering/";
const BESIDE: &str = "beside/";
const RENEWAL: &str = "renewal/";
const NOTES: &str = "notes/";
const MIGRATIONS: &str = "copies";
const BEFORE: &str = "before/";
const FOLLOWS: &str = "follows";
/// So many versions of a table are remembered. Those of one epoch are needed, and of the time that a target may be late.
const VERSIONS: usize = 100;

/// One step of a target's change. Whether it is done, its table tells.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Step {
    /// Its table is described, and the steps that follow are fitted to the columns that it has.
    Describe,
    Add {
        name: String,
        ty: String,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        default: Option<String>,
    },
    Drop {
        name: String,
    },
    Rename {
        name: String,
        to: String,
    },
    Modify {
        name: String,
        ty: String,
        #[serde(default)]
        nullable: bool,
    },
    /// Its rows go: an empty table takes its place.
    Empty,
    /// The target is made anew beside the table whose place it is to take.
    Create,
    /// It takes that place.
    Replace,
}

impl Step {
    /// A step that Doris does by itself.
    pub(crate) fn of_columns(&self) -> Option<SchemaStep> {
        let parse = |ty: &String| DorisType::parse(ty);
        Some(match self {
            Self::Add { name, ty, default } => {
                SchemaStep::Add { name: name.clone(), doris_type: parse(ty)?, default: default.clone() }
            }
            Self::Drop { name } => SchemaStep::Drop { name: name.clone() },
            Self::Rename { name, to } => SchemaStep::Rename { name: name.clone(), to: to.clone() },
            Self::Modify { name, ty, nullable } => {
                SchemaStep::Modify { name: name.clone(), doris_type: parse(ty)?, nullable: *nullable }
            }
            Self::Describe | Self::Empty | Self::Create | Self::Replace => return None,
        })
    }
}

/// The change of a target that is under way: nothing is loaded into it before the last step is done.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Altering {
    pub(crate) steps: Vec<Step>,
    /// The first one that may not be done.
    #[serde(default)]
    pub(crate) next: usize,
    /// Since which statement.
    #[serde(default)]
    pub(crate) statement: String,
}

/// A table that is not followed until the catalog shows what it is: its targets are filled anew then.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Renewal {
    pub(crate) database: String,
    pub(crate) table: String,
    /// Since which statement.
    pub(crate) statement: String,
    /// The tables that are its targets' own, whatever they hold.
    pub(crate) targets: Vec<(String, String)>,
    /// The columns that they have from it.
    #[serde(default)]
    pub(crate) columns: Vec<String>,
    #[serde(default)]
    pub(crate) notes: TableNotes,
    /// It is the same table, so that columns which it lacks were dropped from it.
    #[serde(default)]
    pub(crate) altered: bool,
    /// Somebody has asked for new targets, whatever the old ones hold.
    #[serde(default)]
    pub(crate) asked: bool,
    /// The source has it no more: it may come back.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub(crate) gone: bool,
}

impl Renewal {
    /// Of a table that has these targets and this past, since `statement`.
    pub(crate) fn new(table: &StoredTable, targets: Vec<(String, String)>, notes: TableNotes, statement: &str) -> Self {
        Self {
            database: table.schema.database.clone(),
            table: table.schema.table.clone(),
            statement: statement.to_owned(),
            targets,
            columns: table.column_names(),
            notes: TableNotes { since: None, from_catalog: None, ..notes },
            altered: false,
            asked: false,
            gone: false,
        }
    }
}

/// A place in one server's log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LogPlace {
    pub(crate) server: String,
    pub(crate) file: String,
    pub(crate) offset: u64,
}

/// What is to be remembered of a table's past.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct TableNotes {
    /// Names of excluded columns that were renamed or dropped ([`renamed_after`](crate::schema::hidden::renamed_after)).
    pub(crate) excluded: Vec<String>,
    /// Columns that the source has no more, and upsert targets keep.
    pub(crate) kept_columns: Vec<String>,
    /// And those that append targets keep.
    pub(crate) kept_in_history: Vec<String>,
    /// Upsert targets hold rows that the source has not: of dropped partitions, or from before the pipeline.
    pub(crate) keeps_rows: bool,
    /// Append targets lack rows that came with a partition.
    pub(crate) history_lacks_rows: bool,
    /// Append targets hold the history of an earlier table of this name, which a full scan that begins anew leaves alone: the first
    /// sequence numbers of this one's rows, and of its changes.
    pub(crate) history_end: Option<(i64, i64)>,
    /// Columns of the tables in Doris that a rebuild may do without: what they hold is read again under another name, or is to be dropped.
    pub(crate) superseded: Vec<String>,
    /// A place behind a statement. Everything in front of it is in the targets, and may have another schema.
    pub(crate) since: Option<SourceOffset>,
    /// The schema is the catalog's: statements up to here may be in it already.
    pub(crate) from_catalog: Option<LogPlace>,
    /// The last statement that was followed, and what was done for it.
    pub(crate) last: Option<String>,
}

impl TableNotes {
    /// The columns that targets of this mode keep.
    pub(crate) const fn kept_mut(&mut self, mode: TableMode) -> &mut Vec<String> {
        match mode {
            TableMode::Upsert => &mut self.kept_columns,
            TableMode::Append => &mut self.kept_in_history,
        }
    }

    /// The columns that any target keeps.
    pub(crate) fn all_kept(&self) -> Vec<String> {
        let all: BTreeSet<&String> = self.kept_columns.iter().chain(&self.kept_in_history).collect();
        all.into_iter().cloned().collect()
    }

    /// The targets are emptied: what they kept counts no more.
    pub(crate) fn emptied(&mut self) {
        self.history_end = None;
        self.superseded.append(&mut self.kept_columns);
        self.superseded.append(&mut self.kept_in_history);
        (self.keeps_rows, self.history_lacks_rows, self.last) = (false, false, None);
    }
}

/// Everything that is under way.
#[derive(Clone, Debug, Default)]
pub(crate) struct PendingChanges {
    pub(crate) altering: BTreeMap<TargetNo, Altering>,
    /// The table whose place each target is to take.
    pub(crate) beside: BTreeMap<TargetNo, String>,
    pub(crate) renewals: Vec<Renewal>,
    pub(crate) notes: BTreeMap<(String, String), TableNotes>,
    pub(crate) migrations: Migrations,
    /// Targets that may be made anew, whatever they hold, as was asked for. Not stored.
    pub(crate) remade: BTreeSet<TargetNo>,
}

impl PendingChanges {
    pub(crate) fn notes(&self, database: &str, table: &str) -> TableNotes {
        self.notes.get(&(database.to_owned(), table.to_owned())).cloned().unwrap_or_default()
    }

    /// For `status`: the last statement about a table, and in what its targets differ from it.
    pub(crate) fn kept(&self, database: &str, table: &str) -> Option<String> {
        let notes = self.notes(database, table);
        let listed =
            |what: &str, names: &[String]| (!names.is_empty()).then(|| format!("{what}: {}", names.join(", ")));
        let belongs = |(d, t): &&(String, String)| d == database && belongs_to(t).is_some_and(|(of, _)| of == table);
        let of_tools: Vec<String> =
            self.migrations.left_out.iter().filter(belongs).map(|(d, t)| format!("{d}.{t}")).collect();
        let parts = [
            notes.last.clone(),
            listed("its targets keep columns that the source has dropped", &notes.all_kept()),
            notes.keeps_rows.then(|| {
                "its targets keep rows that the source has not (dropped partitions, sink.on_existing)".to_owned()
            }),
            notes
                .history_lacks_rows
                .then(|| "its append targets lack rows that came with an exchanged partition".to_owned()),
            listed("excluded under old and new names", &notes.excluded),
            listed("left out as tables of its migration", &of_tools),
        ];
        parts.into_iter().flatten().reduce(|all, part| format!("{all}; {part}"))
    }
}

/// What a table was in front of a statement that no target needed a change for. Whoever begins there meets the statement again.
#[derive(Serialize, Deserialize)]
struct Before {
    txn: TxnId,
    table: schema::StoredSchema,
}

/// What a statement does to one target.
#[derive(Clone, Debug)]
pub(crate) struct TargetEvolution {
    pub(crate) target: TargetNo,
    pub(crate) state: TargetState,
    pub(crate) altering: Option<Altering>,
    /// It is filled anew under this name.
    pub(crate) beside: Option<String>,
}

fn numbered(kind: &str, target: TargetNo) -> String {
    format!("{kind}{:010}", target.0)
}

fn named(kind: &str, database: &str, table: &str) -> String {
    format!("{kind}{database}\0{table}")
}

/// The values that go with a target.
pub(crate) fn keys_of(target: TargetNo) -> [String; 2] {
    [numbered(ALTERING, target), numbered(BESIDE, target)]
}

/// And with a table.
pub(crate) fn keys_of_table(database: &str, table: &str) -> [String; 2] {
    [named(NOTES, database, table), named(BEFORE, database, table)]
}

/// A table and what is to be remembered of it: what is written, and what goes.
#[allow(clippy::type_complexity, reason = "as a backend takes it")]
fn written(table: &StoredTable, notes: &TableNotes) -> Result<(Vec<(String, String)>, Vec<String>), StoreError> {
    let (database, name) = (&table.schema.database, &table.schema.table);
    let mut batch = vec![encode(&state::table_key(database, name), &schema::to_stored(table))?];
    let key = named(NOTES, database, name);
    if *notes == TableNotes::default() {
        return Ok((batch, vec![key]));
    }
    batch.push(encode(&key, notes)?);
    Ok((batch, Vec::new()))
}

impl<B: Backend> Store<B> {
    /// Whether this is the first run that follows schema changes of a pipeline that has run before.
    pub(crate) fn begins_to_follow(&mut self, era: u32) -> Result<bool, StoreError> {
        if self.backend.value(FOLLOWS)?.is_some() {
            return Ok(false);
        }
        self.own(era)?;
        self.apply(&[encode(FOLLOWS, &true)?], &[])?;
        Ok(true)
    }

    /// Keeps what is known of migrations that are under way.
    pub(crate) fn set_migrations(&mut self, era: u32, migrations: &Migrations) -> Result<(), StoreError> {
        self.own(era)?;
        self.apply(&[encode(MIGRATIONS, migrations)?], &[])
    }

    fn decoded<T: serde::de::DeserializeOwned>(&self, key: &str) -> Result<Option<T>, StoreError> {
        self.backend.value(key)?.map(|text| decode(key, &text)).transpose()
    }

    /// One captured table, and its past.
    pub(crate) fn table(&self, database: &str, table: &str) -> Result<(StoredTable, TableNotes), StoreError> {
        let key = state::table_key(database, table);
        let missing = || StoreError::Corrupt { key: key.clone(), reason: "it is missing".to_owned() };
        let stored = schema::from_stored(self.decoded(&key)?.ok_or_else(missing)?, &key)?;
        Ok((stored, self.decoded(&named(NOTES, database, table))?.unwrap_or_default()))
    }

    /// What is known of a table that is not captured any more.
    pub(crate) fn renewal(&self, database: &str, table: &str) -> Result<Option<Renewal>, StoreError> {
        self.decoded(&named(RENEWAL, database, table))
    }

    /// Changes what is remembered of a table.
    pub(crate) fn note(
        &mut self,
        era: u32,
        (database, table): (&str, &str),
        change: impl FnOnce(&mut TableNotes),
    ) -> Result<(), StoreError> {
        let key = named(NOTES, database, table);
        let before = self.notes((database, table))?;
        let mut notes = before.clone();
        change(&mut notes);
        if notes == before {
            return Ok(());
        }
        self.own(era)?;
        self.apply(&[encode(&key, &notes)?], &[])
    }

    /// Those of a table that may not be stored yet.
    pub(crate) fn notes(&self, (database, table): (&str, &str)) -> Result<TableNotes, StoreError> {
        Ok(self.decoded(&named(NOTES, database, table))?.unwrap_or_default())
    }

    /// Forgets the places of earlier statements: the pipeline begins anew, perhaps in another log.
    pub(crate) fn forget_statements(&mut self, era: u32) -> Result<(), StoreError> {
        let mut gone = Vec::new();
        for (database, table) in self.pending_changes()?.notes.keys() {
            self.note(era, (database, table), |notes| (notes.since, notes.from_catalog) = (None, None))?;
            gone.push(named(BEFORE, database, table));
        }
        self.own(era)?;
        self.apply(&[], &gone)
    }

    /// What is under way.
    pub(crate) fn pending_changes(&self) -> Result<PendingChanges, StoreError> {
        let mut found = PendingChanges::default();
        let number = |key: &str, kind: &str| key.strip_prefix(kind).and_then(|n| n.parse().ok()).map(TargetNo);
        for (key, text) in self.backend.read()? {
            if let Some(target) = number(&key, ALTERING) {
                found.altering.insert(target, decode(&key, &text)?);
            } else if let Some(target) = number(&key, BESIDE) {
                found.beside.insert(target, decode(&key, &text)?);
            } else if key == MIGRATIONS {
                found.migrations = decode(&key, &text)?;
            } else if key.starts_with(RENEWAL) {
                found.renewals.push(decode(&key, &text)?);
            } else if let Some((database, table)) = key.strip_prefix(NOTES).and_then(|name| name.split_once('\0')) {
                found.notes.insert((database.to_owned(), table.to_owned()), decode(&key, &text)?);
            }
        }
        Ok(found)
    }

    /// A table is another one from here on, and its targets follow.
    pub(crate) fn evolve(
        &mut self,
        era: u32,
        table: &StoredTable,
        notes: &TableNotes,
        targets: &[TargetEvolution],
    ) -> Result<(), StoreError> {
        self.own(era)?;
        let (mut batch, mut gone) = written(table, notes)?;
        let key = named(BEFORE, &table.schema.database, &table.schema.table);
        let is_followed = |before: &Before| notes.since.as_ref().is_some_and(|since| since.contains(&before.txn));
        if self.decoded::<Vec<Before>>(&key)?.is_some_and(|all| all.iter().all(is_followed)) {
            gone.push(key);
        }
        for TargetEvolution { target, state, altering, beside } in targets {
            let (stored, last) = self.target(*target)?;
            let mut sink = stored.sink.clone();
            if let Some(beside) = beside {
                let place = core::mem::replace(&mut sink.1, beside.clone());
                let known = self.backend.value(&numbered(BESIDE, *target))?.is_some();
                if !known {
                    batch.push(encode(&numbered(BESIDE, *target), &place)?);
                }
            }
            batch.push(kept(&StoredTarget { state: state.clone(), sink, ..stored }, last)?);
            match altering {
                Some(altering) => batch.push(encode(&numbered(ALTERING, *target), altering)?),
                None => gone.push(numbered(ALTERING, *target)),
            }
        }
        self.apply(&batch, &gone)
    }

    /// The same for one that needs no change of any target, and behind which none stands yet: `before` is what the table was. `false`: there
    /// are too many such, and nothing is written.
    pub(crate) fn evolve_at(
        &mut self,
        era: u32,
        before: &StoredTable,
        table: &StoredTable,
        notes: &TableNotes,
        txn: &TxnId,
    ) -> Result<bool, StoreError> {
        let key = named(BEFORE, &table.schema.database, &table.schema.table);
        let mut all: Vec<Before> = self.decoded(&key)?.unwrap_or_default();
        if all.len() >= VERSIONS {
            return Ok(false);
        }
        all.push(Before { txn: txn.clone(), table: schema::to_stored(before) });
        self.own(era)?;
        let (mut batch, gone) = written(table, notes)?;
        batch.push(encode(&key, &all)?);
        self.apply(&batch, &gone)?;
        Ok(true)
    }

    /// What a table is for whoever begins at `place`, if that is not what it was last; and it is so from now on.
    pub(crate) fn as_of(
        &mut self,
        era: u32,
        (database, table): (&str, &str),
        place: &SourceOffset,
    ) -> Result<Option<StoredTable>, StoreError> {
        let key = named(BEFORE, database, table);
        let Some(text) = self.backend.value(&key)? else { return Ok(None) };
        let all: Vec<Before> = decode(&key, &text)?;
        self.own(era)?;
        if all.iter().any(|before| place.contains(&before.txn)) {
            // Rows in front of that one may come again for another table's sake.
            self.note(era, (database, table), |notes| notes.since.get_or_insert_with(|| place.clone()).union(place))?;
        }
        let Some(before) = all.into_iter().find(|before| !place.contains(&before.txn)) else {
            self.apply(&[], &[key])?;
            return Ok(None);
        };
        let before = schema::from_stored(before.table, &key)?;
        self.apply(&[encode(&state::table_key(database, table), &schema::to_stored(&before))?], &[key])?;
        Ok(Some(before))
    }

    /// How far a target's change is; `None`: it is done.
    pub(crate) fn altered(
        &mut self,
        era: u32,
        target: TargetNo,
        altering: Option<&Altering>,
    ) -> Result<(), StoreError> {
        self.own(era)?;
        let key = numbered(ALTERING, target);
        match altering {
            Some(altering) => self.apply(&[encode(&key, altering)?], &[]),
            None => self.apply(&[], &[key]),
        }
    }

    /// Gives a target's change up: its table is the one that readers see, as it is.
    pub(crate) fn give_up_change(&mut self, era: u32, target: TargetNo) -> Result<(), StoreError> {
        match self.decoded::<String>(&numbered(BESIDE, target))? {
            Some(place) => self.replaced(era, target, &place),
            None => self.altered(era, target, None),
        }
    }

    /// A target has taken the place of this table, and its name.
    pub(crate) fn replaced(&mut self, era: u32, target: TargetNo, table: &str) -> Result<(), StoreError> {
        self.own(era)?;
        let (stored, last) = self.target(target)?;
        let sink = (stored.sink.0.clone(), table.to_owned());
        self.apply(&[kept(&StoredTarget { sink, ..stored }, last)?], &keys_of(target))
    }

    /// Forgets a table and its targets until it can be looked at again.
    pub(crate) fn renew_table(&mut self, era: u32, renewal: &Renewal, targets: &[TargetNo]) -> Result<(), StoreError> {
        self.own(era)?;
        let (database, table) = (&renewal.database, &renewal.table);
        let batch = [encode(&named(RENEWAL, database, table), renewal)?];
        let mut gone = vec![state::table_key(database, table), state::resync_key(database, table)];
        gone.extend(keys_of_table(database, table));
        for target in targets {
            gone.push(state::target_key(*target));
            gone.extend(keys_of(*target));
        }
        self.apply(&batch, &gone)
    }

    /// Adds a table whose targets are filled anew: each with the table whose place it is to take, if it is filled beside one.
    pub(crate) fn add_renewed(
        &mut self,
        era: u32,
        table: &StoredTable,
        notes: &TableNotes,
        targets: &[(StoredTarget, Option<String>)],
    ) -> Result<(), StoreError> {
        self.own(era)?;
        let (database, name) = (&table.schema.database, &table.schema.table);
        let (mut batch, mut gone) = written(table, notes)?;
        gone.push(named(RENEWAL, database, name));
        for (target, place) in targets {
            batch.push(kept(target, None)?);
            if let Some(place) = place {
                batch.push(encode(&numbered(BESIDE, target.target), place)?);
            }
        }
        self.apply(&batch, &gone)
    }
}
