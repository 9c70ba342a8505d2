//! Shows the progress of a verification on standard error. On a terminal, it redraws one line. Otherwise it prints a
//! line from time to time.

use std::io::{self, Write as _};
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};

use crate::text::{count, one_line, rounded, span};
use crate::verify::protocol::Running;

/// The initial and maximum interval between lines without a terminal. It doubles each time.
const PAUSES: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(30));
/// Shorter stalls are not reported.
const STALL: Duration = Duration::from_secs(2);

pub(super) struct Meter {
    bar: ProgressBar,
    printed: Instant,
    pause: Duration,
    /// The target being verified. The next fields hold the time and row count when it began and when it last advanced.
    target: Option<usize>,
    first: (Instant, u64),
    moved: (Instant, u64),
}

impl Meter {
    pub(super) fn new(joined: bool) -> Self {
        if joined {
            writeln!(io::stderr(), "continuing the verification that was started earlier").ok();
        }
        let style = ProgressStyle::with_template("{wide_msg}").unwrap_or_else(|_| ProgressStyle::default_spinner());
        let bar = ProgressBar::no_length().with_style(style).with_finish(ProgressFinish::AndClear);
        let now = Instant::now();
        Self { bar, printed: now, pause: PAUSES.0, target: None, first: (now, 0), moved: (now, 0) }
    }

    pub(super) fn running(&mut self, Running { name, done, targets, read, expected, differ, waiting }: &Running) {
        let here = (Instant::now(), *read);
        if self.target.replace(*done) != Some(*done) || *read < self.moved.1 || self.first.1 == 0 && *read > 0 {
            self.first = here;
            self.moved = here;
        } else if *read > self.moved.1 {
            self.moved = here;
        }
        let rate =
            read.saturating_sub(self.first.1) as f64 / self.moved.0.duration_since(self.first.0).as_secs_f64().max(0.1);
        let pace = match waiting.as_ref().filter(|_| self.moved.0.elapsed() > STALL) {
            Some(reason) => format!("waiting: {reason}"),
            None if rate > 0.0 => {
                format!("{} rows/s   {} left", count(rounded(rate)), span(expected.saturating_sub(*read) as f64 / rate))
            }
            None => "starting".to_owned(),
        };
        let percent = read.saturating_mul(100).checked_div(*expected).unwrap_or(0).min(99);
        let which =
            if *targets > 1 { format!("   (target {} of {targets})", done.saturating_add(1)) } else { String::new() };
        self.show(&format!("{name}   {} rows   {percent} %   {pace}   {differ} differ{which}", count(*read)));
    }

    pub(super) fn show(&mut self, line: &str) {
        if !self.bar.is_hidden() {
            self.bar.set_message(one_line(line).into_owned());
        } else if self.printed.elapsed() >= self.pause {
            self.printed = Instant::now();
            self.pause = self.pause.saturating_mul(2).min(PAUSES.1);
            writeln!(io::stderr(), "{}", one_line(line)).ok();
        }
    }
}
