//! Each release's syntax errors. The expected tokens are known only for the start of a statement and for types.

use super::Fail;
use super::errors::thrown;
use super::exec::detail;
use super::parse::Parser;
use crate::Release;

/// Words that statements begin with, in 4.0.
const BEGINNINGS: &str = "ADMIN ALTER ANALYZE BACKUP BEGIN BUILD CALL CANCEL CLEAN COMMIT COPY CREATE DELETE DESC DESCRIBE \
                          DROP EXPLAIN EXPORT GRANT HELP INSERT INSTALL KILL LOAD LOCK MERGE PAUSE PLAN RECOVER REFRESH \
                          REPLACE RESTORE RESUME REVOKE ROLLBACK SELECT SET SHOW START STOP SWITCH SYNC TRUNCATE UNINSTALL \
                          UNLOCK UNSET UPDATE USE VALUES WARM WITH";
/// The keywords that the new parser of 2.1 lists as expected.
const OLD_BEGINNINGS: &str = "ALTER CALL CANCEL CREATE DELETE DESC DESCRIBE DROP EXPLAIN EXPORT INSERT LOAD PAUSE REFRESH \
                              REPLACE RESUME SELECT SHOW UPDATE VALUES WITH";
const TYPES: &str = "AGG_STATE ALL ARRAY BIGINT BITMAP BOOLEAN CHAR DATE DATETIME DATETIMEV2 DATEV2 DATETIMEV1 DATEV1 DECIMAL \
                     DECIMALV2 DECIMALV3 DOUBLE FLOAT HLL INT INTEGER IPV4 IPV6 JSON JSONB LARGEINT MAP QUANTILE_STATE \
                     SMALLINT STRING STRUCT TEXT TIME TINYINT VARBINARY VARCHAR VARIANT";

/// The error for a word that no statement begins with.
pub(super) fn beginning(p: &Parser, word: &str) -> Option<String> {
    if BEGINNINGS.split(' ').any(|known| known.eq_ignore_ascii_case(word)) {
        return None;
    }
    let list = |words: &str| words.split(' ').map(|w| format!("'{w}'")).collect::<Vec<_>>();
    let expected = match p.release {
        Release::V2_1 => [vec!["'('".into()], list(OLD_BEGINNINGS)].concat(),
        release => {
            let mut words = list(BEGINNINGS);
            if release < Release::V4_0 {
                words.retain(|word| word != "'MERGE'");
                words.extend(["'COLUMNS'", "'ORDER'", "'PRECEDING'", "'WHERE'"].map(String::from));
                words.sort();
            }
            [vec!["<EOF>".into(), "';'".into(), "'('".into()], words].concat()
        }
    };
    Some(mismatched(p, word, &expected))
}

/// The error for an unknown type name.
pub(super) fn no_type(p: &Parser, at: usize, word: &str) -> Option<String> {
    let known = |name: &&str| p.release >= Release::V4_0 || *name != "VARBINARY";
    if TYPES.split(' ').filter(known).any(|name| name.eq_ignore_ascii_case(word))
        || word.eq_ignore_ascii_case("character")
    {
        return None;
    }
    if p.release < Release::V3_0 {
        return Some(format!("\nno viable alternative at input '{word}'{}\n", p.place(at)));
    }
    // The CHAR token has two spellings, so the parser lists it without quotes.
    let name = |name: &str| if name == "CHAR" { name.to_owned() } else { format!("'{name}'") };
    let expected: Vec<_> = TYPES.split(' ').filter(known).map(name).collect();
    let shown = format!("\nmismatched input '{word}' expecting {{{}}}{}\n", expected.join(", "), p.place(at));
    Some(shown)
}

fn mismatched(p: &Parser, word: &str, expected: &[String]) -> String {
    format!("\nmismatched input '{word}' expecting {{{}}}{}\n", expected.join(", "), p.place(p.at))
}

/// Builds a syntax error. Messages from Doris' parser begin with a newline.
pub(super) fn unread(release: Release, text: &str) -> Fail {
    if release < Release::V3_0 && text.starts_with('\n') { thrown("ParseException", text) } else { detail(text) }
}
