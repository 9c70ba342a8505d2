//! Warns before a command destroys rows that only Doris has, and asks for confirmation on a terminal.

use std::io::{self, BufRead, IsTerminal, Write};

/// Announces what `option` destroys, and names the option to use `instead`. Fails if the user declines.
pub(super) fn truncation(option: &str, instead: &str, is_confirmed: bool) -> Result<(), String> {
    let asks = !is_confirmed && has_terminal();
    announce(option, instead, asks.then(|| io::stdin().lock()), io::stderr())
}

/// Fails unless the user agrees. A script must do that with an option.
pub(super) fn erasure() -> Result<(), String> {
    if !has_terminal() {
        return Err("nothing was changed. To erase these rows permanently, repeat the command with --yes".to_owned());
    }
    ask(io::stdin().lock(), io::stderr())
}

fn has_terminal() -> bool {
    io::stdin().is_terminal() && io::stderr().is_terminal()
}

fn announce(option: &str, instead: &str, answers: Option<impl BufRead>, mut out: impl Write) -> Result<(), String> {
    writeln!(
        out,
        "warning: {option} destroys any rows that only Doris has: histories, rows marked as deleted, and rows of \
         dropped partitions. {instead} keeps them."
    )
    .ok();
    answers.map_or(Ok(()), |answers| ask(answers, out))
}

fn ask(answers: impl BufRead, mut out: impl Write) -> Result<(), String> {
    write!(out, "Continue? [y/N] ").ok();
    match answers.lines().next() {
        Some(Ok(answer)) if matches!(&*answer.trim().to_lowercase(), "y" | "yes") => Ok(()),
        _ => Err("cancelled; nothing was changed".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_terminal_must_answer_yes_and_a_script_is_only_warned() {
        for (answer, continues) in [
            (None, true),
            (Some("y\n"), true),
            (Some("YES\n"), true),
            (Some("\n"), false),
            (Some(""), false),
            (Some("no\n"), false),
        ] {
            let mut out = Vec::new();
            assert_eq!(announce("--truncate", "--rebuild", answer.map(str::as_bytes), &mut out).is_ok(), continues);
            assert!(out.starts_with(b"warning: --truncate destroys"));
            assert_eq!(out.ends_with(b"[y/N] "), answer.is_some());
        }
    }
}
