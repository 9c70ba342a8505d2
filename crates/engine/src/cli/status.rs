//! Implements `millstream status`, which prints the status once or refreshes it with `--watch`.

use std::io::{self, IsTerminal as _, Write as _};
use std::time::Duration;

use crate::cli::{FAILED, Failure, StatusArgs, control, ignore_closed, load};
use crate::status::Time;

const PAUSE: Duration = Duration::from_secs(2);

/// Prints it once; with `watch` until nobody reads it any more, through stops and starts of the engine.
pub(super) fn show(args: &StatusArgs, watch: bool) -> Result<(), Failure> {
    let config = load(&args.config)?;
    let redraws = watch && !args.json && io::stdout().is_terminal();
    loop {
        let text = match control::overview(&config) {
            Ok(overview) if args.json => {
                format!("{}\n", serde_json::to_string(&overview).map_err(|e| Failure::new(FAILED, &e))?)
            }
            Ok(overview) => overview.text(Time::now()),
            Err(problem) if !watch => return Err(Failure::refused(problem)),
            Err(problem) if args.json => format!("{}\n", serde_json::json!({ "error": problem })),
            Err(problem) => format!("error: {problem}\n"),
        };
        let written = write!(io::stdout().lock(), "{}{text}", if redraws { "\x1b[H\x1b[2J" } else { "" });
        if !watch || written.is_err() {
            return ignore_closed(written).map_err(|e| Failure::new(FAILED, &e));
        }
        std::thread::sleep(PAUSE);
    }
}
