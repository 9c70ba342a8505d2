//! UNION ALL. The first SELECT provides the column names.

use super::exec::{detail, run_tokens};
use super::lex::Token;
use super::{Fail, Outcome, Session};
use crate::Shared;

/// Splits a statement at UNION ALL. Returns `None` if it has none.
pub(super) fn parts(tokens: &[Token]) -> Option<Vec<Vec<Token>>> {
    let is = |at: usize, word: &str| matches!(tokens.get(at), Some(Token::Word(w)) if w.eq_ignore_ascii_case(word));
    let joints: Vec<usize> = (0..tokens.len()).filter(|at| is(*at, "UNION") && is(at + 1, "ALL")).collect();
    let begins = [0].into_iter().chain(joints.iter().map(|at| at + 2));
    let ends = joints.iter().copied().chain([tokens.len()]);
    (!joints.is_empty()).then(|| begins.zip(ends).map(|(begin, end)| tokens[begin..end].to_vec()).collect())
}

pub(super) fn run(shared: &Shared, session: &mut Session, parts: Vec<Vec<Token>>) -> Result<Outcome, Fail> {
    let mut all: Option<(Vec<_>, Vec<_>)> = None;
    for part in parts {
        let Outcome::Rows(columns, rows) = run_tokens(shared, session, part, "a part of UNION ALL")? else {
            return Err(detail("the simulator unites aggregates alone"));
        };
        match &mut all {
            None => all = Some((columns, rows)),
            Some((first, _)) if first.len() != columns.len() => {
                return Err(detail("Operands have unequal number of columns"));
            }
            Some((_, all)) => all.extend(rows),
        }
    }
    let (columns, rows) = all.unwrap_or_default();
    Ok(Outcome::Rows(columns, rows))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::lex::tokens;

    #[test]
    fn statements_are_split_at_union_all() {
        let parts = |sql| parts(&tokens(sql).unwrap()).map(|parts| parts.iter().map(Vec::len).collect::<Vec<_>>());
        assert_eq!(parts("SELECT 1 UNION ALL SELECT 2, 3 union all SELECT 4"), Some(vec![2, 4, 2]));
        assert_eq!(parts("SELECT `UNION` FROM t"), None);
    }
}
