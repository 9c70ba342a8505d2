//! Sets up logging to standard error. Control characters are escaped, so every event stays on one line.

use core::fmt;
use std::io::{self, IsTerminal as _, Write as _};
use std::sync::OnceLock;
use std::time::SystemTime;

use tracing::field::Field;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::field::MakeExt as _;
use tracing_subscriber::fmt::format::{Writer, debug_fn};

use crate::cli::{Failure, file};
use crate::text::advice::with_file;
use crate::text::one_line;

/// The format of the log on stderr.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum LogFormat {
    /// Plain text.
    #[default]
    Text,
    /// One JSON object per line.
    Json,
}

/// The log format that this process uses.
static FORMAT: OnceLock<LogFormat> = OnceLock::new();

/// Logs warnings and millstream's own messages. `RUST_LOG` overrides the levels.
pub(super) fn to_stderr(format: LogFormat) {
    to_stderr_from("info", format);
}

/// Like [`to_stderr`], with another default level.
pub(super) fn to_stderr_from(level: &str, format: LogFormat) {
    let filter = EnvFilter::try_from_default_env().unwrap_or_else(|_| EnvFilter::new(level));
    let builder = tracing_subscriber::fmt().with_env_filter(filter).with_target(false);
    // Ignore failed log writes. If the terminal was closed, reporting the failure on standard error would panic.
    let builder = builder.log_internal_errors(false);
    let installed = match FORMAT.get_or_init(|| format) {
        LogFormat::Text => {
            let colours = io::stderr().is_terminal() && std::env::var_os("NO_COLOR").is_none();
            builder
                .with_ansi(colours)
                .with_writer(on_a_clean_line)
                .fmt_fields(debug_fn(field).delimited(" "))
                .try_init()
        }
        LogFormat::Json => builder.with_writer(|| JsonLines).json().try_init(),
    };
    // Tests may set up logging more than once in a process, so this is not an error.
    if installed.is_err() {
        tracing::debug!("a log subscriber is already installed");
    }
}

fn field(out: &mut Writer<'_>, field: &Field, value: &dyn fmt::Debug) -> fmt::Result {
    if field.name() != "message" {
        write!(out, "{field}=")?;
    }
    out.write_str(&with_file(&one_line(&format!("{value:?}")), file::name().as_deref()))
}

/// Standard error for a log in JSON. Each write is one whole line.
struct JsonLines;

impl io::Write for JsonLines {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        // Escape the path for JSON. It has no control characters, so only backslashes and quotes need escaping.
        let file = file::name().map(|name| name.replace('\\', r"\\").replace('"', "\\\""));
        let mut text = with_file(&String::from_utf8_lossy(line), file.as_deref()).to_string();

        // A pipeline's name needs no escaping.
        if let Some(pipeline) = file::pipeline() {
            text = text.replacen('{', &format!(r#"{{"pipeline":"{pipeline}","#), 1);
        }
        io::stderr().write_all(text.as_bytes())?;
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        io::stderr().flush()
    }
}

/// Locks standard error and erases any progress line on a terminal. The line is redrawn later.
fn on_a_clean_line() -> io::StderrLock<'static> {
    let mut out = io::stderr().lock();
    if out.is_terminal() && FORMAT.get().is_some() {
        out.write_all(b"\r\x1b[2K").ok();
    }
    out
}

/// Logs the fatal error of the process, regardless of `RUST_LOG`. Each of its problems is one line.
pub(super) fn last(failure: &Failure) -> io::Result<()> {
    if FORMAT.get() != Some(&LogFormat::Json) {
        return failure.write_to(&mut on_a_clean_line());
    }

    let mut messages = failure.message.lines().peekable();
    while let Some(message) = messages.next() {
        let causes = if messages.peek().is_none() { &failure.causes[..] } else { &[] };
        let line = serde_json::json!({
            "timestamp": humantime::format_rfc3339_micros(SystemTime::now()).to_string(),
            "level": "ERROR",
            "fields": { "message": message, "causes": causes, "exit_code": failure.code },
        });
        JsonLines.write_all(format!("{line}\n").as_bytes())?;
    }
    Ok(())
}
