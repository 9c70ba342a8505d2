//! Validates CREATE TABLE and builds the schema. The old planner (2.1) and the new one (since 3.0) run the same checks
//! in a different order, and some messages differ.

use super::grammar::{Default, Definition, Distribution, WrittenColumn};
use super::partition;
use super::properties::{Properties, delete_sign};
use super::types::Types;
use crate::Release;
use crate::sql::errors::{Planner, sql_error};
use crate::sql::names::Names;
use crate::sql::{Fail, Session, variables};
use crate::table::{Column, Index, Model, Schema};
use crate::types::{ColType, Form, Nested};

/// The release and session variables that affect validation.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rules {
    pub(super) release: Release,
    pub(super) is_2_1_0: bool,
    pub(super) is_4_1: bool,
    pub(super) names: Names,
    pub(super) types: Types,
}

impl Rules {
    pub(in crate::sql) fn new(options: &crate::SimOptions, session: &Session) -> Self {
        let release = options.release;
        let on = |name: &str| variables::is_on(release, session, name);
        let names = Names { release, unicode: on("enable_unicode_name_support"), angles: options.is_2_1_0() };
        Self {
            release,
            is_2_1_0: options.is_2_1_0(),
            is_4_1: options.is_4_1(),
            names,
            types: Types { release, decimal256: on("enable_decimal256") },
        }
    }

    /// The rules for ALTER TABLE, which uses the old planner up to 3.1.
    pub(in crate::sql) fn of_alter(options: &crate::SimOptions, session: &Session) -> Self {
        let rules = Self::new(options, session);
        if rules.release < Release::V4_0 { Self { release: Release::V2_1, ..rules } } else { rules }
    }

    /// Validates an added or modified column. `key` overrides whether it is a key column.
    pub(in crate::sql) fn added(self, written: &WrittenColumn, key: Option<bool>) -> Result<Column, Fail> {
        let ty = self.types.read(&written.ty)?;
        let column = self.column_of(written, ty, key.unwrap_or(written.key))?;
        self.column_name(&column.name)?;
        self.types.check(&ty)?;
        self.column(&column, written, column.key)?;
        Ok(column)
    }

    pub(in crate::sql) fn column_name(self, name: &str) -> Result<(), Fail> {
        self.names.column(name)
    }

    pub(in crate::sql) fn table_name(self, name: &str) -> Result<(), Fail> {
        self.names.table(name)
    }

    pub(super) fn refused(self, text: impl Into<String>) -> Fail {
        self.coded(1105, text)
    }

    pub(super) fn coded(self, code: u16, text: impl Into<String>) -> Fail {
        sql_error(self.release, Planner::Tables, code, text)
    }

    fn is_old(self) -> bool {
        self.release < Release::V3_0
    }

    /// The checks that precede the privilege check. Returns the column types.
    pub(super) fn named(self, d: &Definition) -> Result<Vec<ColType>, Fail> {
        let types = d.columns.iter().map(|c| self.types.read(&c.ty)).collect::<Result<_, _>>()?;
        if d.engine != "olap" {
            return Err(self.refused(format!("the simulator does not have tables of the engine {}", d.engine)));
        }
        self.names.table(&d.table.table)?;
        Ok(types)
    }

    /// Checks a definition and returns its schema.
    pub(super) fn table(self, d: &Definition) -> Result<Schema, Fail> {
        let types = self.named(d)?;
        if !self.is_old() {
            self.reserved(d, &types)?;
            self.duplicates(d)?;
        }
        let mut properties = Properties::new(self, &d.properties);
        let (model, keys) = self.keys(d, &types, &mut properties)?;
        let merge_on_write =
            model == Model::Unique && properties.taken("enable_unique_key_merge_on_write") == Some("true");
        if !d.cluster.is_empty() && !merge_on_write {
            let text = "Cluster keys only support unique keys table which enabled enable_unique_key_merge_on_write";
            return Err(self.refused(text));
        }
        let columns: Vec<Column> = (d.columns.iter().zip(&types).enumerate())
            .map(|(i, (c, ty))| self.column_of(c, *ty, i < keys || c.key))
            .collect::<Result<_, _>>()?;
        properties.row_store(&columns)?;
        let distribution = match &d.distribution {
            Some(distribution) => distribution.clone(),
            None if self.is_old() => return Err(self.refused("Create olap table should contain distribution desc")),
            None => Distribution { hash: None, buckets: None },
        };
        if self.is_old() {
            self.columns(d, &columns, &types)?;
            self.duplicates(d)?;
        }
        let partitioning = match &d.partitioning {
            Some(written) => Some(partition::check(self, written, &columns, model, merge_on_write)?),
            None => None,
        };
        self.distribution(&distribution, &columns, model)?;
        if !self.is_old() {
            self.columns(d, &columns, &types)?;
        }
        self.indexes(d, &columns)?;
        self.auto_increment(&columns)?;
        properties.replicas()?;
        if partitioning.is_none() && d.properties.iter().any(|(k, _)| k.starts_with("dynamic_partition.")) {
            return Err(self.refused("Only support dynamic partition properties on range partition table"));
        }
        self.distributed_types(&distribution, &columns)?;
        properties.analyze(model, merge_on_write, &columns)?;
        if !merge_on_write && columns.iter().any(|c| c.on_update) {
            let text = "'ON UPDATE CURRENT_TIMESTAMP' is only supportted in unique table with merge-on-write enabled.";
            return Err(self.refused(text));
        }
        let mut columns = columns;
        if model == Model::Unique {
            columns.push(delete_sign());
        }
        let sequence = properties.sequence(model, &mut columns, self.types)?;
        let is_auto_range = partitioning.as_ref().is_some_and(|p| p.auto && !p.expression.is_empty());
        if properties.taken("partition.retention_count").is_some() && !is_auto_range {
            return Err(self.refused("Only AUTO RANGE PARTITION table could set partition.retention_count"));
        }
        properties.end(partitioning.is_some())?;
        let name_of =
            |name: &String| columns.iter().find(|c| c.name.eq_ignore_ascii_case(name)).map(|c| c.name.clone());
        let schema = Schema {
            name: d.table.table.clone(),
            model,
            keys,
            distribution: distribution.hash.iter().flatten().filter_map(name_of).collect(),
            buckets: distribution.buckets,
            comment: d.comment.clone(),
            sequence,
            cluster: d.cluster.iter().filter_map(name_of).collect(),
            indexes: d.indexes.clone(),
            partitioning,
            truncated: 0,
            properties: properties.taken,
            columns,
        };
        Ok(schema)
    }

    /// Rejects reserved column names and forbidden types.
    fn reserved(self, d: &Definition, types: &[ColType]) -> Result<(), Fail> {
        for (column, ty) in d.columns.iter().zip(types) {
            let name = column.name.to_uppercase();
            let text = if name.starts_with("__DORIS_") {
                format!("Disable to create table column with name start with __DORIS_: {name}")
            } else if *ty == ColType::Varbinary {
                "doris do not support varbinary create table, could use it by catalog".into()
            } else if self.release >= Release::V4_0 && *ty == ColType::Variant && name.contains('.') {
                format!("Disable to create table of `VARIANT` type column named with a `.` character: {name}")
            } else {
                continue;
            };
            return Err(self.refused(text));
        }
        Ok(())
    }

    fn duplicates(self, d: &Definition) -> Result<(), Fail> {
        for (i, column) in d.columns.iter().enumerate() {
            if d.columns[..i].iter().any(|c| c.name.eq_ignore_ascii_case(&column.name)) {
                return Err(self.coded(1060, format!("Duplicate column name '{}'", column.name)));
            }
        }
        Ok(())
    }

    /// Returns the table's data model and the number of key columns.
    fn keys(self, d: &Definition, types: &[ColType], properties: &mut Properties) -> Result<(Model, usize), Fail> {
        let without = properties.flag("enable_duplicate_without_keys_by_default", false)? == Some(true);
        let Some((model, names)) = &d.keys else {
            let keys = if without { 0 } else { short_key(types) };
            if keys == 0 && !without {
                return Err(self.refused(
                    "The olap table first column could not be float, double, string or array, struct, map, please use \
                     decimal or varchar instead.",
                ));
            }
            return Ok((Model::Duplicate, keys));
        };
        if without {
            return Err(self.refused(
                "table property 'enable_duplicate_without_keys_by_default' only can set 'true' when create olap table by \
                 default.",
            ));
        }
        if *model == Model::Unique {
            if properties.flag("enable_unique_key_merge_on_write", true)?.is_none() {
                properties.taken.push(("enable_unique_key_merge_on_write".into(), "true".into()));
            }
        } else if properties.has("enable_unique_key_merge_on_write") {
            return Err(self.refused("enable_unique_key_merge_on_write property only support unique key table"));
        }
        if names.len() > d.columns.len() {
            return Err(self.refused("The number of key columns should be less than the number of columns."));
        }
        for (i, key) in names.iter().enumerate() {
            let name = &d.columns[i].name;
            if name.eq_ignore_ascii_case(key) {
                continue;
            }
            return Err(self.refused(if d.columns.iter().any(|c| c.name.eq_ignore_ascii_case(key)) {
                format!(
                    "Key columns should be a ordered prefix of the schema. KeyColumns[{i}] (starts from zero) is {key}, but \
                     corresponding column is {name} in the previous columns declaration."
                )
            } else {
                format!("Key column[{key}] doesn't exist.")
            }));
        }
        self.cluster(d, *model, names)?;
        Ok((*model, names.len()))
    }

    fn cluster(self, d: &Definition, model: Model, keys: &[String]) -> Result<(), Fail> {
        if d.cluster.is_empty() {
            return Ok(());
        }
        if d.has_order_by != self.is_4_1 {
            return Err(self.refused("the simulator takes ORDER BY only in 4.1, and CLUSTER BY only before"));
        }
        if model != Model::Unique {
            return Err(self.refused("Cluster keys only support unique keys table"));
        }
        for (i, name) in d.cluster.iter().enumerate() {
            if d.cluster[..i].iter().any(|other| other.eq_ignore_ascii_case(name)) {
                return Err(self.refused(format!("Duplicate cluster key column[{name}].")));
            }
        }
        if d.cluster.iter().zip(keys).all(|(a, b)| a.eq_ignore_ascii_case(b)) {
            return Err(self.refused("Unique keys and cluster keys should be different."));
        }
        match d.cluster.iter().find(|name| !d.columns.iter().any(|c| c.name.eq_ignore_ascii_case(name))) {
            Some(name) => Err(self.refused(format!("Cluster key column[{name}] doesn't exist."))),
            None => Ok(()),
        }
    }

    /// Builds a column from its definition.
    fn column_of(self, c: &WrittenColumn, ty: ColType, key: bool) -> Result<Column, Fail> {
        let default = match &c.default {
            // Doris 2.1 defaults to an empty bitmap, and shows that default.
            None if ty == ColType::Bitmap => Some(Some("\0".into())),
            None => None,
            Some(Default::Null) => Some(None),
            Some(Default::Text(text)) => Some(Some(text.clone())),
            Some(Default::Number(number)) if self.is_old() && number.parse::<u64>().is_err() => {
                return Err(self.refused("the simulator does not say how 2.1 refuses such a default"));
            }
            Some(Default::Number(number)) => Some(Some(number.clone())),
            Some(Default::Named(name)) => Some(Some((*name).to_owned())),
            Some(Default::Now(digits)) => Some(Some(match digits {
                Some(digits) => format!("CURRENT_TIMESTAMP({digits})"),
                None => "CURRENT_TIMESTAMP".into(),
            })),
        };
        // Doris 2.1 always makes BITMAP, HLL and QUANTILE_STATE columns NOT NULL.
        let nullable =
            if ty.is_opaque() { !self.is_old() && c.nullable == Some(true) } else { c.nullable != Some(false) };
        let mut column = Column::plain(&c.name, ty);
        column.nullable = nullable;
        column.key = key;
        column.default = default;
        column.comment.clone_from(&c.comment);
        column.auto_increment = c.auto_increment;
        column.on_update = c.on_update.is_some();
        Ok(column)
    }

    fn columns(self, d: &Definition, columns: &[Column], types: &[ColType]) -> Result<(), Fail> {
        for ((column, written), ty) in columns.iter().zip(&d.columns).zip(types) {
            self.names.column(&column.name)?;
            self.types.check(ty)?;
            let clustered = d.cluster.iter().any(|name| name.eq_ignore_ascii_case(&column.name));
            self.column(column, written, column.key || clustered)?;
        }
        Ok(())
    }

    /// Validates one column.
    pub(super) fn column(self, c: &Column, written: &WrittenColumn, key: bool) -> Result<(), Fail> {
        let name = &c.name;
        if c.ty.is_opaque() && key {
            return Err(self.refused(format!("Key column can not set complex type:{name}")));
        }
        if c.ty.is_opaque() && c.nullable && !self.is_old() {
            return Err(self.refused(format!("complex type column must be not nullable, column:{name}")));
        }
        if key && let Some(text) = self.unfit_key(c) {
            return Err(self.refused(text));
        }
        let nested = matches!(c.ty, ColType::Nested(_) | ColType::Json | ColType::Variant);
        if nested
            && written.default.as_ref().is_some_and(|d| *d != Default::Null)
            && c.default != Some(Some("[]".into()))
        {
            let what = match c.ty {
                ColType::Nested(Nested::Array(_)) => "Array type column default value only support null or []",
                ColType::Nested(Nested::Map(..)) => "Map type column default value just support null",
                ColType::Nested(Nested::Struct(_)) => "Struct type column default value just support null",
                _ => "Json or Variant type column default value just support null",
            };
            return Err(self.refused(what));
        }
        if !c.nullable && written.default == Some(Default::Null) {
            return Err(self.refused(format!("Can not set null default value to non nullable column: {name}")));
        }
        if let Some(default) = &written.default {
            self.default(c, default)?;
        }
        if let Some(digits) = written.on_update
            && written.default != Some(Default::Now(digits))
        {
            return Err(self.refused(match written.default {
                Some(Default::Now(_)) => format!(
                    "The precision of the default value of column[{name}] should be the same with the precision in 'ON UPDATE \
                     CURRENT_TIMESTAMP'."
                ),
                _ => format!(
                    "You must set the default value of the column[{name}] to CURRENT_TIMESTAMP when using 'ON UPDATE \
                     CURRENT_TIMESTAMP'."
                ),
            }));
        }
        if matches!(c.ty, ColType::Time(_)) {
            return Err(self.refused("Time type is not supported for olap table"));
        }
        Ok(())
    }

    fn unfit_key(self, c: &Column) -> Option<String> {
        let (name, dot) = (&c.name, if self.is_old() { "." } else { "" });
        let only =
            |what: &str| format!("{what} can only be used in the non-key column of the duplicate table at present.");
        Some(match c.ty {
            ColType::Float | ColType::Double => "Float or double can not used as a key, use decimal instead.".into(),
            ColType::String => format!("String Type should not be used in key column[{name}]{dot}"),
            ColType::Json if self.is_old() => format!("JSONB type should not be used in key column[{name}]."),
            ColType::Json => format!("JsonType type should not be used in key column[{name}]."),
            ColType::Variant => format!("Variant type should not be used in key column[{name}]."),
            ColType::Nested(Nested::Array(_)) => only("Array"),
            ColType::Nested(Nested::Map(..)) => only("Map"),
            ColType::Nested(Nested::Struct(_)) => only("Struct"),
            _ => return None,
        })
    }

    /// Whether a default is a value of the column's type.
    fn default(self, c: &Column, default: &Default) -> Result<(), Fail> {
        let text = match default {
            Default::Null => return Ok(()),
            Default::Now(digits) => {
                let ColType::DateTime(f) = c.ty else {
                    let text =
                        "Types other than DATETIME and DATETIMEV2 cannot use current_timestamp as the default value";
                    return Err(self.refused(text));
                };
                let Some(digits) = digits.filter(|digits| *digits > u32::from(f)) else { return Ok(()) };
                return Err(self.refused(format!(
                    "default value precision: CURRENT_TIMESTAMP({digits}) can not be greater than type precision: datetimev2({f})"
                )));
            }
            Default::Named(name) => {
                let (fits, of) = match *name {
                    "CURRENT_DATE" => (c.ty == ColType::Date, "DATE and DATEV2 cannot use current_date"),
                    "PI" => (c.ty == ColType::Double, "DOUBLE cannot use pi"),
                    "E" => (c.ty == ColType::Double, "DOUBLE cannot use e"),
                    _ => (c.ty == ColType::Bitmap, "BITMAP cannot use bitmap_empty"),
                };
                let text = format!("Types other than {of} as the default value");
                return if fits { Ok(()) } else { Err(self.refused(text)) };
            }
            Default::Text(text) | Default::Number(text) => text,
        };
        let inner = c.ty.named(self.release, Form::Inner);
        Err(self.refused(match c.ty {
            ColType::TinyInt | ColType::SmallInt | ColType::Int | ColType::BigInt => match text.parse::<i64>() {
                Err(_) => format!("Invalid number format: {text}"),
                Ok(_) if c.ty.cast(text.as_bytes(), &mut Vec::new()).is_ok() => return Ok(()),
                Ok(number) => format!("Number out of range[{number}]. type: {inner}"),
            },
            ColType::LargeInt if text.parse::<i128>().is_err() => format!("Invalid integer literal: {text}"),
            ColType::Float | ColType::Double if text.parse::<f64>().is_err() => {
                format!("Invalid floating-point literal: {text}")
            }
            #[allow(clippy::cast_possible_truncation, reason = "the loss is what is tested")]
            ColType::Float if text.parse::<f64>().is_ok_and(|value| f64::from(value as f32) != value) => {
                format!("Default value will loose precision: {text}")
            }
            ColType::Boolean if !["true", "false", "1", "0"].contains(&text.to_ascii_lowercase().as_str()) => {
                format!("Invalid BOOLEAN literal: {text}")
            }
            ColType::Decimal { precision, scale } => match digits_of(text) {
                None => format!("Invalid floating-point literal: {text}"),
                Some((p, s)) if p <= usize::from(precision) && s <= usize::from(scale) => return Ok(()),
                Some((p, s)) => format!("Invalid precision and scale - expect ({precision}, {scale}), but ({p}, {s})"),
            },
            ColType::Date | ColType::DateTime(_) if c.ty.cast(text.as_bytes(), &mut Vec::new()).is_err() => {
                format!("date literal [{text}] is invalid: the simulator does not say why")
            }
            ColType::Char(n) | ColType::Varchar(n) if text.encode_utf16().count() > n as usize => {
                format!("Default value is too long: {text}")
            }
            _ => return Ok(()),
        }))
    }

    fn distribution(self, d: &Distribution, columns: &[Column], model: Model) -> Result<(), Fail> {
        let hash = if d.hash.is_some() { "hash" } else { "random" };
        if d.buckets == Some(0) {
            return Err(self.refused(format!("Number of {hash} distribution should be greater than zero.")));
        }
        let Some(names) = &d.hash else {
            if model == Model::Unique {
                return Err(self.refused("Create unique keys table should not contain random distribution desc"));
            }
            return Ok(());
        };
        let dot = if self.is_old() { "." } else { "" };
        for (i, name) in names.iter().enumerate() {
            if names[..i].contains(name) {
                return Err(self.refused(if self.is_old() {
                    format!("Duplicated distribution column {name}")
                } else {
                    "Duplicate key in distribution desc is not allowed".into()
                }));
            }
        }
        let find = |name: &String| columns.iter().find(|c| c.name.eq_ignore_ascii_case(name));
        if let Some(name) = names.iter().find(|name| find(name).is_none()) {
            return Err(self.refused(format!("Distribution column({name}) doesn't exist{dot}")));
        }
        match names.iter().find(|name| model == Model::Unique && find(name).is_some_and(|c| !c.key)) {
            Some(name) => Err(self.refused(format!("Distribution column[{name}] is not key column"))),
            None => Ok(()),
        }
    }

    /// Rejects types that cannot be distribution columns.
    fn distributed_types(self, d: &Distribution, columns: &[Column]) -> Result<(), Fail> {
        for name in d.hash.iter().flatten() {
            let Some(column) = columns.iter().find(|c| c.name.eq_ignore_ascii_case(name)) else { continue };
            let what = match column.ty {
                ColType::String if self.is_old() => "String Type",
                ColType::Nested(Nested::Array(_)) => "Array Type",
                ColType::Nested(Nested::Map(..)) => "Map Type",
                ColType::Nested(Nested::Struct(_)) => "Struct Type",
                ColType::Float | ColType::Double => "Floating point type",
                ColType::Variant => {
                    return Err(self.refused("Hash distribution info should not contain variant columns"));
                }
                _ => continue,
            };
            return Err(self.refused(format!("{what} should not be used in distribution column[{}].", column.name)));
        }
        Ok(())
    }

    fn indexes(self, d: &Definition, columns: &[Column]) -> Result<(), Fail> {
        for (i, index) in d.indexes.iter().enumerate() {
            let known = |name: &&String| d.columns.iter().any(|c| c.name.eq_ignore_ascii_case(name));
            if let Some(name) = index.columns.iter().find(|name| !known(name)) {
                return Err(self.refused(format!("Column does not exist in table. invalid column: {name}")));
            }
            for c in columns.iter().filter(|c| index.columns.iter().any(|name| c.name.eq_ignore_ascii_case(name))) {
                self.indexed(index, c)?;
            }
            if d.indexes[..i].iter().any(|other| other.name.eq_ignore_ascii_case(&index.name)) {
                return Err(self.refused("index name must be unique."));
            }
        }
        Ok(())
    }

    /// Whether an index can be built on a column of this type.
    fn indexed(self, index: &Index, c: &Column) -> Result<(), Fail> {
        let is_text = matches!(c.ty, ColType::Char(_) | ColType::Varchar(_) | ColType::String);
        let (name, ty) = (&c.name, c.ty.base_name().to_uppercase());
        let parser = index.properties.iter().find(|(key, value)| key == "parser" && value != "none");
        Err(self.refused(match (index.kind.as_str(), parser) {
            (kind, _) if c.ty.is_floating() && self.release < Release::V4_0 => {
                format!("{ty} is not supported in {kind} index. invalid index: {}", index.name)
            }
            ("NGRAM_BF", _) if !is_text => format!("{ty} is not supported in ngram_bf index. invalid column: {name}"),
            ("INVERTED", Some((_, parser))) if !is_text && c.ty != ColType::Variant => format!(
                "invalid INVERTED index:errCode = 2, detailMessage = INVERTED index with parser: {parser} is not \
                 supported for column: {name} of type {ty}"
            ),
            _ => return Ok(()),
        }))
    }

    fn auto_increment(self, columns: &[Column]) -> Result<(), Fail> {
        let mut numbered = columns.iter().filter(|c| c.auto_increment.is_some());
        let Some(column) = numbered.next() else { return Ok(()) };
        let (code, text) = if column.nullable {
            (5093, "the auto increment column should be NOT NULL.")
        } else if column.default.is_some() {
            (5094, "the auto increment column can't have default value.")
        } else if column.ty != ColType::BigInt {
            (5095, "the auto increment must be BIGINT type.")
        } else if numbered.next().is_some() {
            (5092, "there can be at most one auto increment column in OlapTable.")
        } else {
            return Ok(());
        };
        Err(self.coded(code, text))
    }
}

/// The number of key columns if none are declared: at most three, of at most 36 bytes.
fn short_key(types: &[ColType]) -> usize {
    let (mut keys, mut bytes) = (0, 0);
    for ty in types {
        bytes += match *ty {
            ColType::Boolean | ColType::TinyInt => 1,
            ColType::SmallInt => 2,
            ColType::Int | ColType::Float | ColType::Date | ColType::Ipv4 => 4,
            ColType::Decimal { precision: ..=9, .. } => 4,
            ColType::BigInt | ColType::Double | ColType::DateTime(_) => 8,
            ColType::Decimal { precision: 10..=18, .. } => 8,
            ColType::Char(n) => n,
            ColType::Varchar(_) | ColType::String => 20,
            _ => 16,
        };
        if keys >= 3 || bytes > 36 {
            return keys
                .max(usize::from(matches!(ty, ColType::Char(_) | ColType::Varchar(_) | ColType::String) && keys == 0));
        }
        let unfit = ty.is_floating() || ty.is_opaque();
        if unfit || matches!(ty, ColType::String | ColType::Json | ColType::Variant | ColType::Nested(_)) {
            return keys;
        }
        keys += 1;
        if matches!(ty, ColType::Varchar(_)) {
            return keys;
        }
    }
    keys
}

/// A numeric literal's precision and scale.
fn digits_of(text: &str) -> Option<(usize, usize)> {
    let digits = text.trim_start_matches(['+', '-']);
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let all = || whole.bytes().chain(fraction.bytes());
    if digits.is_empty() || !all().all(|b| b.is_ascii_digit()) {
        return None;
    }
    let leading = all().take_while(|b| *b == b'0').count();
    Some(((all().count() - leading).max(1), fraction.len()))
}
