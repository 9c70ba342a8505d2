//! Plans a load as the FE does: validates it in the same order, and maps source fields to columns.

use super::columns::{ColumnMapping, columns, new_planner};
use super::csv::Csv;
use super::expr::{Expr, Parser};
use super::load_headers::{Format, LoadHeaders, Merge, Update, by_line, flag, given};
use super::options::Release;
use super::partial::{Partial, some_columns};
use super::refusal::Refusal;
use super::table::{Column, DELETE_SIGN, Model, SEQUENCE_COL, Schema};
use super::types::ColType;
use std::sync::Arc;

/// Where a column's value comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    /// The source field with this index. If a row lacks the field, the column's default is used.
    Field(usize),
    /// Computed from source fields.
    Computed(Expr<usize>),
    /// Always this text (None: NULL).
    Constant(Option<String>),
    /// The time of the load.
    Now,
}

/// How to convert a body to rows.
#[derive(Clone, Debug)]
pub(crate) struct Plan {
    /// Names of the source fields, in order.
    pub(crate) fields: Vec<String>,
    /// Where each column's value comes from, in schema order.
    pub(crate) sources: Vec<Source>,
    /// The CSV options, or `None` if the body is JSON.
    pub(crate) csv: Option<Arc<Csv>>,
    pub(crate) by_line: bool,
    /// The default of the BE's `string_type_length_soft_limit_bytes`.
    pub(crate) string_limit: usize,
    pub(crate) strip_outer_array: bool,
    pub(crate) strict: bool,
    pub(crate) max_filter_ratio: f64,
    /// The filter in the `where` header.
    pub(crate) selected: Option<Expr<usize>>,
    /// Set for a partial update.
    pub(crate) partial: Option<Partial>,
    /// Whether this is a flexible partial update, in which each row names its own columns. If so, `fields` lists the
    /// table's columns.
    pub(crate) is_flexible: bool,
}

impl Plan {
    /// The plan of an INSERT, which has values instead of a body.
    pub(crate) fn of_values(fields: Vec<String>, sources: Vec<Source>, strict: bool) -> Self {
        Self {
            fields,
            sources,
            csv: None,
            string_limit: super::types::STRING_LIMIT,
            by_line: true,
            strip_outer_array: false,
            strict,
            max_filter_ratio: 0.0,
            selected: None,
            partial: None,
            is_flexible: false,
        }
    }
}

/// The user column that serves as the sequence column, if any.
fn mapped_sequence(schema: &Schema) -> Option<&str> {
    schema.property("function_column.sequence_col").filter(|_| schema.sequence.is_some())
}

/// Plans a load.
pub(crate) fn plan(headers: &LoadHeaders<'_>, schema: &Schema, release: Release) -> Result<Plan, Refusal> {
    let described = given(headers.head, "columns").map_or(Ok(Vec::new()), |header| columns(release, header))?;
    let condition = |name: &str| given(headers.head, name).map(|text| condition(text, release)).transpose();
    let (selected, deleted) = (condition("where")?, condition("delete")?);
    let csv = Csv::from_headers(headers)?;
    check_load_options(headers, schema)?;
    let update = update(headers, &described, schema, release)?;
    if let Some(twice) = twice(&described) {
        return Err(Refusal::front_end(twice));
    }
    check_sequence_field(headers, &described, schema)?;
    partitions(headers, schema)?;
    let mut names = Names::new(headers, &described, schema, release)?;
    if update == Update::Flexible {
        names.fields = schema.columns.iter().map(|column| column.name.clone()).collect();
    }
    if let Some(name) = mapped_sequence(schema) {
        // An empty column list means all columns. So does one with only the delete sign.
        let all = match described.as_slice() {
            [] => true,
            [d] => d.name.eq_ignore_ascii_case(DELETE_SIGN) && headers.merge == Merge::Append,
            _ => false,
        };
        let there = all || described.iter().any(|d| d.name.eq_ignore_ascii_case(name));
        let by_itself = schema.column(name).and_then(|i| schema.columns[i].default.clone()).flatten();
        if !there && update != Update::Fixed && !by_itself.is_some_and(|d| d.starts_with("CURRENT_TIMESTAMP")) {
            return Err(without_sequence(schema));
        }
    }
    match (headers.merge, &deleted) {
        (Merge::Delete, _) => names.compute(DELETE_SIGN, &Expr::Number("1".into()))?,
        (Merge::Computed, Some(deleted)) => names.compute(DELETE_SIGN, deleted)?,
        _ => {}
    }
    match (headers.sequence(), mapped_sequence(schema)) {
        (_, Some(name)) if schema.column(SEQUENCE_COL).is_some() && names.source(name).is_some() => {
            names.compute(SEQUENCE_COL, &Expr::Slot(name.into()))?;
        }
        (Some(name), None) if schema.sequence.is_some() => names.compute(SEQUENCE_COL, &Expr::Slot(name.into()))?,
        _ => {}
    }
    let named = |column: &Column| {
        let described = column.on_update || described.iter().any(|d| d.name == column.name);
        described || column.name == SEQUENCE_COL && (headers.sequence().is_some() || mapped_sequence(schema).is_some())
    };
    let partial = (update != Update::Whole).then(|| some_columns(schema, headers.new_keys, named));
    let mut sources = Vec::with_capacity(schema.columns.len());
    for (i, column) in schema.columns.iter().enumerate() {
        let stored = partial.as_ref().is_some_and(|p| p.stored[i]);
        sources.push(match names.source(&column.name) {
            Some(source) => source,
            None if column.name == DELETE_SIGN => Source::Constant(Some("0".into())),
            None if column.auto_increment.is_some() => return Err(Refusal::open("number rows by itself")),
            None => match default_of(column.nullable, column.default.as_ref()) {
                Some(source) => source,
                None if stored => Source::Constant(None),
                None => return Err(Refusal::front_end(without_default(&column.name, release))),
            },
        });
    }
    if headers.format == Format::Arrow {
        // Doris looks up each Arrow field's type among the visible columns, and throws if the name is not found.
        if names.fields.iter().any(|field| schema.visible().all(|c| c.name != *field)) {
            // The JVM omits the message of a frequently thrown exception. The real Doris 4.0.1 that was recorded sent
            // none.
            let words = "Cannot invoke \"org.apache.doris.catalog.Type.isAggStateType()\" because \"type\" is null";
            let words = if new_planner(release) { "" } else { words };
            return Err(Refusal::thrown(format!("NullPointerException: {words}")));
        }
        return Err(Refusal::open("read Arrow"));
    }
    let selected = selected.map(|expr| names.bind(&expr)).transpose()?;
    Ok(Plan {
        sources,
        csv: matches!(headers.format, Format::Csv { .. }).then(|| Arc::new(csv)),
        by_line: by_line(headers.head),
        string_limit: string_limit(release),
        strip_outer_array: flag(headers.head, "strip_outer_array"),
        strict: headers.strict,
        max_filter_ratio: given(headers.head, "max_filter_ratio").and_then(|v| v.parse().ok()).unwrap_or(0.0),
        selected,
        partial,
        is_flexible: update == Update::Flexible,
        fields: names.fields,
    })
}

fn condition(text: &str, release: Release) -> Result<Expr, Refusal> {
    let mut parser = Parser::new(text, new_planner(release));
    match parser.expression(0) {
        Ok(expr) if parser.peek().is_none() => Ok(expr),
        _ => Err(Refusal::open(format!("read the condition {text}"))),
    }
}

fn without_sequence(schema: &Schema) -> Refusal {
    Refusal::front_end(format!("Table {} has sequence column, need to specify the sequence column", schema.name))
}

fn without_default(column: &str, release: Release) -> String {
    if new_planner(release) {
        format!("Column has no default value, column={column}")
    } else {
        format!("Column has no default value. column: {column}")
    }
}

/// Checks that do not depend on the `columns` header.
fn check_load_options(headers: &LoadHeaders<'_>, schema: &Schema) -> Result<(), Refusal> {
    if headers.merge != Merge::Append && schema.model != Model::Unique {
        return Err(Refusal::front_end("load by MERGE or DELETE is only supported in unique tables."));
    }
    let has_sequence = schema.sequence.is_some();
    if has_sequence
        && headers.sequence().is_none()
        && mapped_sequence(schema).is_none()
        && headers.update != Update::Flexible
    {
        return Err(without_sequence(schema));
    }
    if !has_sequence && headers.sequence().is_some() {
        return Err(Refusal::front_end(format!("There is no sequence column in the table {}", schema.name)));
    }
    if headers.update != Update::Whole && !schema.merge_on_write() {
        return Err(Refusal::front_end("Only unique key merge on write support partial update"));
    }
    Ok(())
}

/// The effective update mode. A partial update that names all columns is a full one.
fn update(
    headers: &LoadHeaders<'_>,
    described: &[ColumnMapping],
    schema: &Schema,
    release: Release,
) -> Result<Update, Refusal> {
    match headers.update {
        Update::Whole => return Ok(Update::Whole),
        Update::Fixed if described.is_empty() && release >= Release::V3_0 => return Ok(Update::Whole),
        _ if !schema.cluster.is_empty() && release >= Release::V3_0 => {
            let text = "Can't do partial update on merge-on-write Unique table with cluster keys";
            return Err(Refusal::front_end(text));
        }
        Update::Fixed => {}
        Update::Flexible => return super::flexible::check_table(schema).map(|()| Update::Flexible),
    }
    let mut missing = false;
    for column in &schema.columns {
        if described.iter().any(|d| d.name == column.name) {
            if column.hidden && column.name != DELETE_SIGN {
                return Err(Refusal::front_end(format!(
                    "Partial update should not include invisible column except delete sign column: {}",
                    column.name
                )));
            }
        } else if column.key && column.auto_increment.is_none() {
            return Err(Refusal::front_end(format!(
                "Partial update should include all key columns, missing: {}",
                column.name
            )));
        } else {
            missing |= !column.hidden && !column.key;
        }
    }
    Ok(if missing || release < Release::V3_0 { Update::Fixed } else { Update::Whole })
}

/// The error for a duplicate field or mapping in `columns`, if any.
fn twice(described: &[ColumnMapping]) -> Option<String> {
    for (computed, text) in [(false, "Duplicate column: "), (true, "Duplicate column mapping: ")] {
        let names: Vec<&str> =
            described.iter().filter(|d| d.expr.is_some() == computed).map(|d| d.name.as_str()).collect();
        let again = names.iter().enumerate().find(|(i, name)| names[..*i].iter().any(|n| n.eq_ignore_ascii_case(name)));
        if let Some((_, name)) = again {
            return Some(format!("{text}{name}"));
        }
    }
    None
}

/// Checks that `function_column.sequence_col` names an entry of `columns`, or a table column if that header is absent.
fn check_sequence_field(
    headers: &LoadHeaders<'_>,
    described: &[ColumnMapping],
    schema: &Schema,
) -> Result<(), Refusal> {
    let Some(name) = headers.sequence().filter(|_| mapped_sequence(schema).is_none()) else { return Ok(()) };
    let there = match described {
        [] => schema.visible().any(|c| c.name.eq_ignore_ascii_case(name)),
        described => described.iter().any(|d| d.name.eq_ignore_ascii_case(name)),
    };
    if there {
        return Ok(());
    }
    let text = format!("There is no sequence column {name} in the {} or the COLUMNS and SET clause", schema.name);
    Err(Refusal::front_end(text))
}

/// Checks that the named partitions exist. An unpartitioned table has one, named after the table.
fn partitions(headers: &LoadHeaders<'_>, schema: &Schema) -> Result<(), Refusal> {
    let header = given(headers.head, "partitions").or_else(|| given(headers.head, "temporary_partitions"));
    let Some(header) = header else { return Ok(()) };
    let known = |name: &str| match &schema.partitioning {
        None => name.eq_ignore_ascii_case(&schema.name),
        Some(cut) => cut.parts.iter().any(|part| part.name.eq_ignore_ascii_case(name)),
    };
    match header.split(',').map(str::trim).find(|name| !known(name)) {
        Some(name) => Err(Refusal::front_end(format!("Unknown partition '{name}' in table '{}'", schema.name))),
        None => Ok(()),
    }
}

/// The source fields, and what is computed from them.
struct Names {
    fields: Vec<String>,
    computed: Vec<(String, Expr<usize>)>,
}

impl Names {
    fn new(
        headers: &LoadHeaders<'_>,
        described: &[ColumnMapping],
        schema: &Schema,
        release: Release,
    ) -> Result<Self, Refusal> {
        let mut fields: Vec<String> = described.iter().filter(|d| d.expr.is_none()).map(|d| d.name.clone()).collect();
        if fields.is_empty() {
            let constant = |name: &str| {
                let of = |d: &&ColumnMapping| d.name.eq_ignore_ascii_case(name);
                new_planner(release)
                    && described.iter().find(of).and_then(|d| d.expr.as_ref()).is_some_and(Expr::is_constant)
            };
            fields.extend(schema.visible().map(|c| c.name.clone()).filter(|name| !constant(name)));
            let hidden = given(headers.head, "hidden_columns").unwrap_or("");
            for name in hidden.split(',').map(|name| name.replace(char::is_whitespace, "")) {
                let column = schema.column(&name).map(|i| &schema.columns[i]);
                fields.extend(column.filter(|c| c.hidden).map(|c| c.name.clone()));
            }
        }
        let mut names = Self { fields, computed: Vec::new() };
        for d in described {
            let Some(expr) = &d.expr else { continue };
            if new_planner(release) && d.name.contains('.') {
                // The mapping's name matches no column.
                continue;
            }
            match names.compute(&d.name, expr) {
                // A mapping that is not a table column only serves as input to other mappings.
                Err(refused) if schema.column(&d.name).is_some() => return Err(refused),
                _ => {}
            }
        }
        Ok(names)
    }

    fn compute(&mut self, name: &str, expr: &Expr) -> Result<(), Refusal> {
        let bound = self.bind(expr)?;
        self.computed.push((name.to_owned(), bound));
        Ok(())
    }

    fn bind(&self, expr: &Expr) -> Result<Expr<usize>, Refusal> {
        expr.bind(&|name| {
            let computed = self.computed.iter().rev().find(|(n, _)| n == name).map(|(_, expr)| expr.clone());
            let field = || self.fields.iter().position(|f| f.eq_ignore_ascii_case(name)).map(Expr::Slot);
            computed.or_else(field).ok_or_else(|| Refusal::open(format!("say what is wrong with the name {name}")))
        })
    }

    fn source(&self, name: &str) -> Option<Source> {
        let computed = self.computed.iter().rev().find(|(n, _)| n.eq_ignore_ascii_case(name));
        let field = || self.fields.iter().position(|f| f.eq_ignore_ascii_case(name)).map(Source::Field);
        computed.map(|(_, expr)| Source::Computed(expr.clone())).or_else(field)
    }
}

/// The value of a column that the load omits.
pub(crate) fn default_of(nullable: bool, default: Option<&Option<String>>) -> Option<Source> {
    match default {
        Some(Some(v)) if v.to_ascii_uppercase().starts_with("CURRENT_TIMESTAMP") => Some(Source::Now),
        Some(v) => Some(Source::Constant(v.clone())),
        None if nullable => Some(Source::Constant(None)),
        None => None,
    }
}

/// The error page's message for a value that is too long.
pub(crate) fn too_long(column: &str, value: &[u8], max: usize) -> String {
    let shown = super::reply::escaped(&value[..value.len().min(32)]);
    format!(
        "column_name[{column}], the length of input is too long than schema. first 32 bytes of input str: [{shown}] \
         schema length: {max}; actual length: {}; ",
        value.len()
    )
}

/// The size of the longest STRING that a release loads.
pub(crate) fn string_limit(release: Release) -> usize {
    if release < Release::V4_0 { 1 << 20 } else { super::types::STRING_LIMIT }
}

pub(crate) fn null_refused(column: &str, ty: &ColType) -> String {
    format!("column_name[{column}], null value for not null column, type={}", ty.base_name().to_uppercase())
}

pub(crate) fn cast_refused(column: &str, value: &[u8]) -> String {
    let shown = String::from_utf8_lossy(&value[..value.len().min(64)]).into_owned();
    format!("column({column}) value is incorrect while strict mode is {{}}, src value is {shown}")
}
