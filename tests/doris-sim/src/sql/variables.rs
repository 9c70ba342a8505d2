//! System variables: SET, SHOW VARIABLES and `@@name`.

use super::errors::{Planner, sql_error};
use super::lex::{Token, like};
use super::parse::Parser;
use super::privileges::needs;
use super::settings::{Setting, variables};
use super::{Fail, Outcome, Session, show};
use crate::accounts::{On, Privileges};
use crate::types::ColType;
use crate::{Release, Shared};
use std::collections::HashMap;

/// The values of SET GLOBAL, which new sessions inherit.
pub(crate) type Globals = HashMap<String, String>;

/// One `name = value` of a SET.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Assignment {
    pub(super) name: String,
    pub(super) global: bool,
    /// The assigned value, or `None` for `SET name = DEFAULT`.
    pub(super) value: Option<String>,
}

/// Parses the rest of a SET statement.
pub(super) fn assignments(p: &mut Parser) -> Result<Vec<Assignment>, String> {
    if p.word("NAMES") || p.word("CHARSET") || p.words("CHARACTER SET") {
        let text = matches!(p.peek(), Some(Token::Text(_)));
        let _ = if text { p.text()? } else { p.name()? };
        if p.word("COLLATE") {
            let _ = p.name()?;
        }
        return Ok(Vec::new());
    }
    let mut assignments = Vec::new();
    loop {
        let global = p.word("GLOBAL");
        let _ = !global && (p.word("SESSION") || p.word("LOCAL"));
        if p.word("TRANSACTION") {
            // Doris silently ignores transaction characteristics.
            p.at = p.tokens.len();
            return Ok(assignments);
        }
        let (name, global) = match p.peek() {
            Some(Token::Variable(name)) => {
                let (name, whole) = match name.strip_prefix("global.") {
                    Some(name) => (name.to_owned(), true),
                    None => (name.clone(), false),
                };
                p.at += 1;
                (name, whole)
            }
            Some(Token::Symbol("@")) => return Err("the simulator does not keep variables of users".into()),
            _ => (p.name()?, global),
        };
        p.expect_symbol("=")?;
        let value = match p.peek() {
            Some(Token::Word(word)) if !word.eq_ignore_ascii_case("null") => {
                let word = word.clone();
                p.at += 1;
                (!word.eq_ignore_ascii_case("default")).then_some(word)
            }
            _ => Some(p.literal()?.ok_or("the simulator does not set variables to NULL")?),
        };
        assignments.push(Assignment { name, global, value });
        if !p.symbol(",") {
            return Ok(assignments);
        }
    }
}

fn find(release: Release, name: &str) -> Option<&'static Setting> {
    let lower = name.to_ascii_lowercase();
    let bare = lower.strip_prefix("experimental_").or_else(|| lower.strip_prefix("deprecated_"));
    let bare = bare.unwrap_or(&lower);
    variables(release)
        .iter()
        .find(|v| v.name.eq_ignore_ascii_case(bare) && (bare == lower || v.is('e') || v.is('d') || v.is('o')))
}

/// The error for an unknown variable. Since 3.0, it suggests the three most similar names.
fn unknown(release: Release, name: &str) -> Fail {
    let text = format!("Unknown system variable '{name}'");
    if release == Release::V3_1 && find(Release::V4_0, name).is_some() {
        return sql_error(
            release,
            Planner::Tables,
            1105,
            format!("{text}: the simulator does not know whether 3.1 has it"),
        );
    }
    if release < Release::V3_0 {
        return sql_error(release, Planner::Tables, 1228, text);
    }
    let mut names: Vec<(f64, String)> =
        variables(release).iter().map(|v| (similarity(&v.shown(), name), v.shown())).collect();
    names.sort_by(|a, b| b.0.total_cmp(&a.0));
    let names: Vec<_> = names.iter().take(3).map(|(_, name)| format!("'{name}'")).collect();
    sql_error(release, Planner::Tables, 1193, format!("{text},the similar variables are {{{}}}", names.join(", ")))
}

/// The Jaro-Winkler similarity.
fn similarity(a: &str, b: &str) -> f64 {
    let (a, b) = (a.to_ascii_uppercase(), b.to_ascii_uppercase());
    let (longer, shorter) = if a.len() > b.len() { (a.as_bytes(), b.as_bytes()) } else { (b.as_bytes(), a.as_bytes()) };
    let reach = (longer.len() / 2).saturating_sub(1);
    let mut taken = vec![false; longer.len()];
    let mut matched = Vec::new();
    for (i, c) in shorter.iter().enumerate() {
        let places = i.saturating_sub(reach)..(i + reach + 1).min(longer.len());
        if let Some(at) = places.into_iter().find(|at| !taken[*at] && longer[*at] == *c) {
            taken[at] = true;
            matched.push(*c);
        }
    }
    if matched.is_empty() {
        return 0.0;
    }
    let others = longer.iter().zip(&taken).filter(|(_, taken)| **taken).map(|(c, _)| c);
    let number = |n: usize| f64::from(u32::try_from(n).unwrap_or(u32::MAX));
    let moved = number(matched.iter().zip(others).filter(|(a, b)| a != b).count()) / 2.0;
    let m = number(matched.len());
    let jaro = (m / number(longer.len()) + m / number(shorter.len()) + (m - moved) / m) / 3.0;
    let same = longer.iter().zip(shorter).take(4).take_while(|(a, b)| a == b).count();
    if jaro < 0.7 { jaro } else { jaro + 0.1 * number(same) * (1.0 - jaro) }
}

/// A variable's current value.
fn value(shared: &Shared, values: &HashMap<String, String>, v: &Setting) -> String {
    if v.name == "version_comment" {
        return version_comment(shared);
    }
    if v.name == "lower_case_table_names" {
        return (shared.opts().table_case as u8).to_string();
    }
    values.get(v.name).map_or_else(|| v.default.to_owned(), Clone::clone)
}

fn version_comment(shared: &Shared) -> String {
    let release = shared.release();
    let doris = if release < Release::V4_0 { "Doris" } else { "doris" };
    let cloud = if shared.is_cloud("") && release >= Release::V3_0 { " (Cloud Mode)" } else { "" };
    format!("{doris} version {}-Unknown{cloud}", shared.opts().version)
}

/// `@@name`: its type, and its value.
pub(super) fn variable(shared: &Shared, session: &Session, name: &str) -> Result<(ColType, String), Fail> {
    let (global, bare) = match name.strip_prefix("global.") {
        Some(bare) => (true, bare),
        None => (false, name),
    };
    let v = find(shared.release(), bare).ok_or_else(|| unknown(shared.release(), bare))?;
    let text = if global { value(shared, &shared.world().globals, v) } else { value(shared, &session.variables, v) };
    let ty = match v.ty {
        // Clients expect `@@autocommit` to be a number, not a boolean.
        "boolean" if v.name == "autocommit" => ColType::BigInt,
        "boolean" => ColType::Boolean,
        "byte" => ColType::TinyInt,
        "short" => ColType::SmallInt,
        "int" => ColType::Int,
        "long" => ColType::BigInt,
        "float" => ColType::Float,
        "double" => ColType::Double,
        _ => ColType::String,
    };
    let text = if v.ty == "boolean" { if text == "true" { "1" } else { "0" }.to_owned() } else { text };
    Ok((ty, text))
}

/// Initializes a session from the global variables.
pub(super) fn begin(shared: &Shared, session: &mut Session) {
    session.variables = shared.world().globals.clone();
    if shared.standing("", |fault| (*fault == crate::Fault::StaleVersionCache).then_some(())).is_some() {
        session.variables.entry("cloud_partition_version_cache_ttl_ms".into()).or_insert_with(|| i64::MAX.to_string());
    }
    session.show_hidden = is_on(shared.release(), session, "show_hidden_columns");
}

/// Whether a variable is switched on.
pub(super) fn is_on(release: Release, session: &Session, name: &str) -> bool {
    let default = find(release, name).map(|v| v.default);
    session.variables.get(name).map(String::as_str).or(default) == Some("true")
}

/// SET.
pub(super) fn set(shared: &Shared, session: &mut Session, assignments: &[Assignment]) -> Result<Outcome, Fail> {
    let release = shared.release();
    for Assignment { name, global, value } in assignments {
        let v = find(release, name).ok_or_else(|| unknown(release, name))?;
        let refused = |text: String| Err(sql_error(release, Planner::Tables, 1105, text));
        if v.is('r') {
            return refused(format!("Variable '{name}' is a read only variable"));
        }
        if *global {
            needs(shared, session, Planner::Tables, (Privileges::ADMIN, "ADMIN"), On::Cluster)?;
        }
        if *global && v.is('s') {
            return refused(format!("Variable '{name}' is a SESSION variable and can't be used with SET GLOBAL"));
        }
        if !global && v.is('g') {
            return refused(format!("Variable '{name}' is a GLOBAL variable and should be set with SET GLOBAL"));
        }
        let value = match value {
            Some(value) => taken(release, v, value)?,
            None => v.default.to_owned(),
        };
        if *global {
            shared.world().globals.insert(v.name.to_owned(), value.clone());
        }
        if v.name == "show_hidden_columns" {
            session.show_hidden = value == "true";
        }
        session.variables.insert(v.name.to_owned(), value);
    }
    Ok(Outcome::Ok(0))
}

/// Validates and normalizes a value.
fn taken(release: Release, v: &Setting, value: &str) -> Result<String, Fail> {
    let wrong = |code, text: String| Err(sql_error(release, Planner::Tables, code, text));
    let lower = value.to_ascii_lowercase();
    match (v.name, v.ty) {
        ("exec_mem_limit" | "scan_queue_mem_limit", _) => {
            let digits = lower.trim_end_matches(|c: char| !c.is_ascii_digit());
            let unit = match lower.trim_start_matches(|c: char| c.is_ascii_digit()) {
                "" | "b" => 0,
                "k" | "kb" => 10,
                "m" | "mb" => 20,
                "g" | "gb" => 30,
                "t" | "tb" => 40,
                unit => return wrong(1105, format!("invalid unit:{unit}")),
            };
            match digits.parse::<i64>() {
                Ok(n) if n > 0 => Ok((n << unit).to_string()),
                _ => wrong(1105, "Data volume must larger than 0".into()),
            }
        }
        ("time_zone", _) => {
            let zone = |text: &str| text.contains('/') || ["UTC", "GMT", "CST", "PRC", "Z"].contains(&text);
            match offset(value) {
                Some(offset) => Ok(offset),
                None if zone(value) => Ok(value.to_owned()),
                None => wrong(1298, format!("Unknown or incorrect time zone: '{value}'")),
            }
        }
        (_, "boolean") => match lower.as_str() {
            "on" | "true" | "1" => Ok("true".into()),
            "off" | "false" | "0" => Ok("false".into()),
            _ => wrong(1231, format!("Variable '{}' can't be set to the value of '{value}'", v.name)),
        },
        // These variables have numeric types, but also accept symbolic values.
        ("sql_mode" | "runtime_filter_type" | "validate_password_policy", _) => Ok(value.to_owned()),
        (_, "byte" | "short" | "int" | "long") if value.parse::<i64>().is_err() => {
            wrong(1232, format!("Incorrect argument type to variable '{}'", v.name))
        }
        (_, "float" | "double") if value.parse::<f64>().is_err() => {
            wrong(1232, format!("Incorrect argument type to variable '{}'", v.name))
        }
        _ => Ok(value.to_owned()),
    }
}

/// Normalizes a time zone offset such as `+8:00` to `+08:00`. Returns `None` if it is invalid.
fn offset(text: &str) -> Option<String> {
    let sign = text.chars().next().filter(|c| matches!(c, '+' | '-'))?;
    let (hours, minutes) = text.get(1..)?.split_once(':')?;
    let (hours, minutes) = (hours.parse::<u8>().ok()?, minutes.parse::<u8>().ok()?);
    let most = if sign == '+' { 14 } else { 12 };
    (minutes < 60 && (hours, minutes) <= (most, 0)).then(|| format!("{sign}{hours:02}:{minutes:02}"))
}

/// SHOW VARIABLES: those that were changed, then the others.
pub(super) fn list(shared: &Shared, session: &Session, global: bool, pattern: Option<&str>) -> Outcome {
    let pattern = pattern.map(str::to_ascii_lowercase);
    let globals = shared.world().globals.clone();
    let mut rows: Vec<_> = variables(shared.release())
        .iter()
        .filter(|v| !v.is('x') && !v.is('i'))
        .map(|v| {
            let is_configured = v.name == "lower_case_table_names";
            let default = if is_configured { v.default.to_owned() } else { value(shared, &HashMap::new(), v) };
            let values = if global || v.is('g') { &globals } else { &session.variables };
            (v.shown(), value(shared, values, v), default)
        })
        .filter(|(name, ..)| pattern.as_ref().is_none_or(|p| like(p, &name.to_ascii_lowercase())))
        .collect();
    rows.sort_by(|(a, value, default), (b, other, standard)| (value == default, a).cmp(&(other == standard, b)));
    let rows = rows.into_iter().map(|(name, value, default)| {
        let changed = if value == default { "0" } else { "1" };
        vec![Some(name), Some(value), Some(default), Some(changed.to_owned())]
    });
    show::table(&["Variable_name", "Value", "Default_Value", "Changed"], rows.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_variables_get_suggestions() {
        for (release, name, alike) in [
            (Release::V2_1, "query_freshness_tolerance_ms", "'"),
            (
                Release::V3_0,
                "query_freshness_tolerance_ms",
                "',the similar variables are {'query_cache_force_refresh', 'query_cache_entry_max_rows', \
                 'enable_short_circuit_query_access_column_store'}",
            ),
            (
                Release::V4_0,
                "no_such_variable",
                "',the similar variables are {'group_concat_max_len', 'event_scheduler', 'nereids_cbo_penalty_factor'}",
            ),
        ] {
            let text = format!("errCode = 2, detailMessage = Unknown system variable '{name}{alike}");
            assert_eq!(unknown(release, name).text, text);
        }
    }
}
