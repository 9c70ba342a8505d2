//! Turns the values of partitions into a condition on the column that Doris has.

use std::collections::BTreeSet;

use millstream_doris_sink::internal::{DorisType, Zone, quote_name};
use serde::{Deserialize, Serialize};

use super::formula::DATE_PARTS;
use super::{Term, Values};
use crate::expr;
use crate::schema::ddl::partitions::{DAY, EPOCH_DAY, Value};

/// Selects the rows of some partitions in Doris.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Condition {
    pub(crate) column: String,
    pub(crate) sql: String,
    /// Selects rows whose text the source may consider equal to one of the partitions. `sql` selects none of them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) doubtful: Option<String>,
}

/// A column in Doris that has the values of a source column.
pub(crate) struct StoredColumn<'a> {
    pub(crate) name: &'a str,
    pub(crate) ty: DorisType,
    /// The time zone of its values, if they are TIMESTAMPs.
    pub(crate) zone: Option<Zone>,
}

/// How Doris compares rows with the values of a partitioning expression.
enum Operand {
    /// This expression has the same numbers.
    Number(String),
    Text,
    /// The column is compared with the first time for which the expression has the value.
    Time(Scale),
}

#[derive(Clone, Copy)]
enum Scale {
    Plain,
    Days,
    Seconds,
    Years,
    Instants,
}

impl StoredColumn<'_> {
    fn operand(&self, term: &Term, is_range: bool) -> Option<Operand> {
        let column = quote_name(self.name);
        let is_time = matches!(self.ty, DorisType::Date | DorisType::DateTime { .. });
        let is_integer = self.ty.fits_described("largeint");

        if let Some(formula) = &term.formula {
            let fits = if formula.reads_date { is_time } else { is_integer && !self.is_unsigned_bigint() };
            return (fits && self.zone.is_none()).then(|| Operand::Number(formula.of(&column)));
        }

        Some(match term.function.as_deref() {
            Some("unix_timestamp") if self.zone.is_some() && is_range => Operand::Time(Scale::Instants),
            _ if self.zone.is_some() => return None,
            None if is_integer => Operand::Number(column),
            None if is_time => Operand::Time(Scale::Plain),
            None if matches!(self.ty, DorisType::Char(_) | DorisType::VarChar(_)) && !is_range => Operand::Text,
            Some("to_days") if is_time && is_range => Operand::Time(Scale::Days),
            Some("to_seconds") if is_time && is_range => Operand::Time(Scale::Seconds),
            Some("year") if is_time && is_range => Operand::Time(Scale::Years),
            Some(part) if is_time && DATE_PARTS.contains(&part) => Operand::Number(format!("{part}({column})")),
            _ => return None,
        })
    }

    fn expression(&self, operand: &Operand) -> String {
        if let Operand::Number(sql) = operand { sql.clone() } else { quote_name(self.name) }
    }

    fn literal(&self, operand: &Operand, value: &Value) -> Option<String> {
        let seconds = match (operand, value) {
            (Operand::Number(_), Value::Number(number)) => return Some(number.to_string()),
            (Operand::Text, Value::Text(text)) if !text.contains(['\'', '\\']) => return Some(format!("'{text}'")),
            (Operand::Time(Scale::Plain), Value::Text(time)) => expr::seconds(time.as_bytes())?,
            (Operand::Time(Scale::Days), Value::Number(days)) => days.checked_sub(EPOCH_DAY)?.checked_mul(DAY)?,
            (Operand::Time(Scale::Seconds), Value::Number(seconds)) => seconds.checked_sub(EPOCH_DAY * DAY)?,
            (Operand::Time(Scale::Years), Value::Number(year)) => expr::seconds(format!("{year:04}-01-01").as_bytes())?,
            (Operand::Time(Scale::Instants), Value::Number(instant)) => local_time(self.zone.as_ref()?, *instant)?,
            _ => return None,
        };

        let mut text = Vec::new();
        let time = Zone::default().at(seconds, 0)?;
        match self.ty {
            DorisType::Date if seconds.rem_euclid(DAY) == 0 => time.date.write_to(&mut text),
            DorisType::Date => return None,
            _ => time.write_to(0, &mut text),
        }
        Some(format!("'{}'", String::from_utf8(text).ok()?))
    }

    /// Whether the operand is among `values`. The result is never NULL.
    fn is_among(&self, operand: &Operand, values: &[Value]) -> Option<String> {
        let expression = self.expression(operand);
        let literals = values.iter().filter(|value| !matches!(value, Value::Null | Value::Rest));
        let literals = literals.map(|value| self.literal(operand, value)).collect::<Option<Vec<_>>>()?;

        let mut terms = Vec::new();
        if !literals.is_empty() {
            terms.push(format!("{expression} IS NOT NULL AND {expression} IN ({})", literals.join(", ")));
        }
        if values.contains(&Value::Null) {
            terms.push(format!("{expression} IS NULL"));
        }
        (!terms.is_empty()).then(|| terms.join(" OR "))
    }

    fn is_in(&self, operand: &Operand, set: &Values) -> Option<String> {
        let expression = self.expression(operand);
        let compare = |sign: &str, bound| Some(format!("{expression} {sign} {}", self.literal(operand, bound)?));

        Some(match set {
            Values::Range { from: None, below: Value::Rest } => "TRUE".to_owned(),
            Values::Range { from: None, below } => format!("{} OR {expression} IS NULL", compare("<", below)?),
            Values::Range { from: Some(from), below: Value::Rest } => compare(">=", from)?,
            Values::Range { from: Some(from), below } => {
                format!("{} AND {}", compare(">=", from)?, compare("<", below)?)
            }
            Values::List { own, listed } if own.contains(&Value::Rest) => {
                format!("NOT ({})", self.is_among(operand, listed)?)
            }
            Values::List { own, .. } => self.is_among(operand, own)?,
            // The source hashes an unsigned BIGINT as a signed one, and NULL as the lowest BIGINT.
            Values::Remainder { of, is } if matches!(operand, Operand::Number(_)) && !self.is_unsigned_bigint() => {
                let null = (i64::MIN.checked_rem(i64::try_from(*of).ok()?)?).unsigned_abs();
                let has_null = usize::try_from(null) == Ok(*is);
                let of_null = if has_null { format!(" OR {expression} IS NULL") } else { String::new() };
                format!("{expression} % {of} IN ({is}, -{is}){of_null}")
            }
            Values::Remainder { .. } => return None,
        })
    }

    /// Extends the condition `exact` to the texts that differ only in case from a value of the `sets`. Texts
    /// whose partition is still unknown become its doubtful rows.
    fn with_other_cases(&self, exact: Condition, sets: &[Values], listed: &[Value]) -> Option<Condition> {
        let is_own = |value| sets.iter().any(|set| matches!(set, Values::List { own, .. } if own.contains(value)));
        let mut own = BTreeSet::new();
        let mut others = BTreeSet::new();
        for value in listed.iter().filter(|value| **value != Value::Null) {
            // A default partition has no literal, and could have any spelling.
            let lowered = self.literal(&Operand::Text, value)?.to_lowercase();
            if is_own(value) {
                own.insert(lowered)
            } else {
                others.insert(lowered)
            };
        }

        let is_unlisted = format!("NOT ({})", self.is_among(&Operand::Text, listed)?);
        let lowered = format!("LOWER({})", quote_name(self.name));
        let only_own = Vec::from_iter(own.difference(&others).cloned()).join(", ");
        let clear = Vec::from_iter(own.symmetric_difference(&others).cloned()).join(", ");

        let mut sql = exact.sql;
        if !only_own.is_empty() {
            sql = format!("{sql} OR ({is_unlisted} AND {lowered} IN ({only_own}))");
        }
        let doubtful =
            if clear.is_empty() { is_unlisted } else { format!("{is_unlisted} AND {lowered} NOT IN ({clear})") };
        Some(Condition { column: exact.column, sql, doubtful: Some(doubtful) })
    }

    const fn is_unsigned_bigint(&self) -> bool {
        matches!(self.ty, DorisType::LargeInt | DorisType::Decimal { .. })
    }
}

/// The local time of an instant, unless times before and after it overlap because clocks go back.
fn local_time(zone: &Zone, instant: i64) -> Option<i64> {
    let shift = i64::from(zone.offset(instant.checked_sub(DAY)?).checked_sub(zone.offset(instant.checked_add(DAY)?))?);
    let first = instant.checked_sub(shift)?;
    let last = instant.checked_add(shift)?.checked_sub(1)?;
    if shift > 0 && zone.offset(first) != zone.offset(last) {
        return None;
    }
    instant.checked_add(zone.offset(instant).into())
}

impl Condition {
    /// `None` if Doris cannot tell these rows exactly.
    pub(crate) fn new(term: &Term, sets: &[Values], column: &StoredColumn<'_>) -> Option<Self> {
        let is_range = matches!(sets.first()?, Values::Range { .. });
        let operand = column.operand(term, is_range)?;
        let each = sets.iter().map(|set| Some(format!("({})", column.is_in(&operand, set)?)));
        let sql = each.collect::<Option<Vec<_>>>()?.join(" OR ");

        let exact = Self { column: column.name.to_owned(), sql, doubtful: None };
        if matches!(operand, Operand::Text)
            && let Values::List { listed, .. } = sets.first()?
        {
            return column.with_other_cases(exact, sets, listed);
        }
        Some(exact)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schema::ddl::partitions::PartitionChange;
    use crate::schema::partitions::{Removed, Scheme};

    const TIME: DorisType = DorisType::DateTime { fsp: 0 };

    /// The condition for the partition `b`, which follows `a`.
    fn second(method: &str, expression: &str, [a, b]: [&str; 2], ty: DorisType, zone: Option<&str>) -> Option<String> {
        let scheme = Scheme::of_catalog(method, expression, &[("a", a), ("b", b)]);
        let Removed::Matching(term, sets) = scheme.removed_by(&PartitionChange::Empties(vec!["b".to_owned()]))? else {
            return None;
        };
        let column = StoredColumn { name: "c", ty, zone: zone.map(|name| name.parse().unwrap()) };
        Some(Condition::new(&term, &sets, &column)?.sql.replace('`', ""))
    }

    #[test]
    fn a_range_becomes_values_of_the_column() {
        for (expression, bound, ty, expected) in [
            ("`id`", "100", DorisType::Int, Some("(c >= 100)")),
            (" TO_DAYS(d)", "739251", DorisType::Date, Some("(c >= '2024-01-01')")),
            ("year(`d`)", "2024", TIME, Some("(c >= '2024-01-01 00:00:00')")),
            ("to_seconds(`d`)", "63871286401", TIME, Some("(c >= '2024-01-01 00:00:01')")),
            ("to_seconds(`d`)", "63871286401", DorisType::Date, None),
            ("`d`", "'2024-01-01 12:00:00'", TIME, Some("(c >= '2024-01-01 12:00:00')")),
            ("month(`d`)", "3", TIME, Some("(month(c) >= 3)")),
            ("yearweek(`d`)", "202401", TIME, None),
            ("(`id` DIV 10)", "3", DorisType::Int, Some("((( CAST(c AS BIGINT) DIV 10 )) >= 3)")),
            ("`id` DIV 10", "3", DorisType::LargeInt, None),
            ("to_days(d) MOD 7", "3", TIME, Some("((CAST(to_days(c) AS BIGINT) % 7) >= 3)")),
            ("2 * month(`d`)", "3", TIME, Some("((2 * CAST(month(c) AS BIGINT)) >= 3)")),
            ("`a` + `b`", "3", DorisType::Int, None),
            ("abs(`a` - 1)", "3", DorisType::Int, None),
            ("`a`,`b`", "1,2", DorisType::Int, None),
            ("`name`", "'m'", DorisType::VarChar(9), None),
        ] {
            assert_eq!(second("RANGE", expression, [bound, "MAXVALUE"], ty, None).as_deref(), expected, "{expression}");
        }
    }

    #[test]
    fn a_list_of_texts_includes_other_cases_unless_another_partition_can_have_them() {
        let of = |values| second("LIST COLUMNS", "`c`", values, DorisType::VarChar(9), None);
        let with_cases =
            "(c IS NOT NULL AND c IN ('Eu')) OR (NOT (c IS NOT NULL AND c IN ('us', 'Eu')) AND LOWER(c) IN ('eu'))";
        assert_eq!(of(["'us'", "'Eu'"]).unwrap(), with_cases);
        assert_eq!(of(["'eu'", "'Eu'"]).unwrap(), "(c IS NOT NULL AND c IN ('Eu'))");
        assert_eq!(of(["DEFAULT", "'Eu'"]), None);
    }

    #[test]
    fn an_instant_becomes_a_local_time_unless_that_repeats() {
        // Clocks went back at 1729990800.
        for (bound, expected) in [
            ("1729987200", Some("(c >= '2024-10-27 02:00:00')")),
            ("1729987201", None),
            ("1729994399", None),
            ("1729994400", Some("(c >= '2024-10-27 03:00:00')")),
        ] {
            let found = second("RANGE", "unix_timestamp(`d`)", [bound, "MAXVALUE"], TIME, Some("Europe/Berlin"));
            assert_eq!(found.as_deref(), expected, "{bound}");
        }
    }

    #[test]
    fn lists_and_hashes_include_null_where_the_source_puts_it() {
        let of = |method, values| second(method, "`m`", values, DorisType::Int, None);
        assert_eq!(of("LIST", ["1", "NULL,-2"]).unwrap(), "(c IS NOT NULL AND c IN (-2) OR c IS NULL)");
        assert_eq!(of("LIST", ["1", "DEFAULT"]).unwrap(), "(NOT (c IS NOT NULL AND c IN (1)))");
        assert_eq!(of("HASH", ["", ""]).unwrap(), "(c % 2 IN (1, -1))");
        assert_eq!(of("LINEAR HASH", ["", ""]), None);
    }
}
