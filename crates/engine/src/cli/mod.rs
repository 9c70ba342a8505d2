//! The command line: its arguments, and the code that runs each command.

mod binlog;
mod check;
mod confirm;
mod control;
mod erase;
mod exit;
mod explain;
mod file;
mod generate;
mod help;
mod init;
mod log;
mod pause;
mod recovery;
#[cfg(test)]
mod reference_tests;
mod resync;
mod retire;
mod run;
mod runtime;
mod selftest;
mod set;
mod state;
mod status;
mod verify;
mod wait;

use std::io::{self, Write};
use std::path::PathBuf;

use clap::{Parser, Subcommand};

use crate::text::advice::with_file;
use crate::text::one_line;
pub use exit::exit;
use runtime::runtime;

/// The command line.
#[derive(Debug, Parser)]
#[command(
    name = "millstream",
    version,
    about = "Replicates MySQL into Apache Doris, exactly once",
    help_template = help::template(&Command::augment_subcommands(clap::Command::new("millstream"))),
    after_help = "Commands read ./millstream.toml, unless -c FILE or MILLSTREAM_CONFIG names another file.

Examples:
  millstream init --source mysql://user@db/shop --doris http://user@fe:8030
  millstream check                check the setup in ./millstream.toml
  millstream run -c shop.toml     replicate until stopped
  millstream status --watch       show lag, progress and problems
  millstream verify 'shop.*'      compare Doris with the source",
    max_term_width = 100
)]
pub struct Program {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Inspect MySQL and Doris, and write a configuration file
    Init(init::InitArgs),
    /// Copy the existing rows, then replicate changes from the binlog
    Run(run::RunArgs),
    /// Check settings, privileges and tables, and show what a run will do. Changes nothing
    Check(check::CheckArgs),
    /// Show connections, lag and table states, or why the pipeline stopped
    Status(status::StatusArgs),
    /// Stop reading from the source until `resume`. Rows that were already read are still loaded
    Pause(pause::PauseArgs),
    /// Continue after `pause`
    Resume(pause::PartArgs),
    /// Change the snapshot speed of a running pipeline. The change lasts until the process exits
    Set(set::SetArgs),
    /// Take a new snapshot of tables. If the pipeline is not running, the next run does it
    Resync(resync::ResyncArgs),
    /// Resume the quarantined targets of tables from the binlog, without reading the tables again
    Retry(recovery::RetryArgs),
    /// Wait until the targets of a running pipeline show every change up to a point
    Wait(wait::WaitArgs),
    /// Continue without transactions that the source lacks or has purged, or let a target with a gap count as complete
    Accept(recovery::AcceptArgs),
    /// Continue after a part of the binlog that is lost, or on a new server, and compare the tables
    Skip(recovery::SkipArgs),
    /// Stop showing a warning, such as that of a target which the configuration has released on purpose
    Dismiss(recovery::DismissArgs),
    /// Release the Doris tables of a pipeline that no longer exists, so that another pipeline can write to them
    Retire(retire::RetireArgs),
    /// Compare upsert targets with the source, and histories with what was sent, while replication continues
    Verify(verify::VerifyArgs),
    /// Remove rows that the source no longer has from histories and all other copies, or prune a history
    Erase(erase::EraseArgs),
    /// Test the Doris features that replication relies on, in scratch tables. Does not need the source
    Selftest(selftest::SelftestArgs),
    /// Describe the state, or move it between a directory and an object store
    #[command(subcommand)]
    State(state::StateCommand),
    /// Print, filter or count binlog events from files or a server
    Binlog(Box<binlog::BinlogArgs>),
    /// Describe an error code, such as E0103, and how to fix the error
    Explain(explain::ExplainArgs),
    /// Write man pages and shell completions
    #[command(hide = true)]
    Generate { dir: PathBuf },
}

impl Program {
    /// Parses the arguments of this process, in which `-c FILE` may also precede the command. For invalid ones, it prints
    /// the usage and exits with code 2.
    #[must_use]
    pub fn from_env() -> Self {
        let args = file::after_command(std::env::args_os().collect());
        if let Some(message) = args.get(1).and_then(|command| help::instead_of(command.to_str()?)) {
            clap::Error::raw(clap::error::ErrorKind::InvalidSubcommand, message).exit();
        }
        Self::parse_from(args)
    }

    /// Runs the command until it finishes.
    ///
    /// # Errors
    /// Returns the message to print and the exit code.
    pub fn execute(self) -> Result<(), Failure> {
        match self.command {
            Command::Init(args) => init::init(&args),
            Command::Run(args) => run::run(&args),
            Command::Check(args) => check::check(&args),
            Command::Status(args) => status::show(&args),
            Command::Pause(args) => pause::pause(&args),
            Command::Resume(args) => pause::resume(&args),
            Command::Set(args) => set::set(&args),
            Command::Resync(args) => resync::resync(&args),
            Command::Retry(args) => recovery::retry(&args),
            Command::Wait(args) => wait::wait(&args),
            Command::Accept(args) => recovery::accept(&args),
            Command::Skip(args) => recovery::skip(&args),
            Command::Dismiss(args) => recovery::dismiss(&args),
            Command::Retire(args) => retire::retire(&args),
            Command::Verify(args) => verify::verify(&args),
            Command::Erase(args) => erase::erase(&args),
            Command::Selftest(args) => selftest::selftest(&args),
            Command::State(state::StateCommand::Move(args)) => state::move_state(&args),
            Command::State(state::StateCommand::Describe(args)) => state::describe(&args),
            Command::Binlog(args) => binlog::binlog(&args),
            Command::Explain(args) => explain::explain(&args),
            Command::Generate { dir } => generate::write(&dir).map_err(|e| Failure::new(FAILED, &e)),
        }
    }
}

/// The exit code and error message of a command that failed.
#[derive(Debug)]
pub struct Failure {
    /// [`FAILED`], [`REFUSED`] or [`NEEDS_A_PERSON`].
    pub code: u8,
    /// What happened; each line is one problem.
    pub message: String,
    /// The underlying errors, outermost first.
    pub causes: Vec<String>,
}

/// Exit code for a usage, configuration or startup check error. Nothing was changed, and retrying does not help.
pub const REFUSED: u8 = 2;
/// Exit code for a temporary error. A restart may succeed.
pub const FAILED: u8 = 1;
/// Exit code for an error that needs the user's action.
pub const NEEDS_A_PERSON: u8 = 3;

/// How the last line of a failed `check` begins. It sums up the errors, so it is not printed as another error.
const VERDICT: &str = "FAILED: ";

impl Failure {
    fn new(code: u8, error: &dyn core::error::Error) -> Self {
        let message = error.to_string();
        let mut causes: Vec<String> = Vec::new();
        let mut source = error.source();
        while let Some(cause) = source {
            let text = cause.to_string();
            // Some errors repeat their cause in their own text.
            if !message.contains(&text) && !causes.iter().any(|c| c.contains(&text)) {
                causes.push(text);
            }
            source = cause.source();
        }
        Self { code, message, causes }
    }

    const fn refused(message: String) -> Self {
        Self { code: REFUSED, message, causes: Vec::new() }
    }

    /// Prints the error to standard error, in the log's format. If that is closed, only the exit code reports it.
    pub fn print(&self) {
        log::last(self).ok();
    }

    /// Writes the error as plain text.
    fn write_to(&self, out: &mut impl Write) -> io::Result<()> {
        let file = file::name();
        for line in self.message.lines() {
            let prefix = if line.starts_with(VERDICT) || line.starts_with("note: ") { "" } else { "error: " };
            writeln!(out, "{prefix}{}", with_file(&one_line(line), file.as_deref()))?;
        }
        for cause in &self.causes {
            writeln!(out, "  because: {}", with_file(&one_line(cause), file.as_deref()))?;
        }
        Ok(())
    }
}

/// Prints the result of a request.
fn print_reply(result: Result<String, String>) -> Result<(), Failure> {
    let text = result.map_err(Failure::refused)?;
    ignore_closed(writeln!(io::stdout().lock(), "{}", with_file(&one_line(&text), file::name().as_deref())))
        .map_err(|e| Failure::new(FAILED, &e))
}

/// Treats a broken pipe as success.
fn ignore_closed(result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(e) if e.kind() == io::ErrorKind::BrokenPipe => Ok(()),
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use clap::CommandFactory;

    use super::*;
    use crate::config::{Config, Until};

    #[test]
    fn help_is_wrapped_and_its_examples_are_valid() {
        let mut program = Program::command();
        program.build();
        let mut examples = 0;
        for command in [&program].into_iter().chain(program.get_subcommands()) {
            let help = command.clone().render_long_help().to_string();
            assert!(help.lines().all(|line| line.chars().count() <= 100), "{help}");
            let after = command.get_after_help().map(ToString::to_string).unwrap_or_default();
            for line in after.lines().filter(|line| line.starts_with("  millstream ")) {
                let words = line.trim().split("  ").next().unwrap().split(" >").next().unwrap().replace('\'', "");
                Program::try_parse_from(words.split(' ')).unwrap();
                examples += 1;
            }
        }
        assert!(examples > 10);
        let help = program.render_help().to_string();
        let at = ["Start:", "  init ", "Operate:", "  status ", "Rarely needed:", "  retire "]
            .map(|text| help.find(text).unwrap());
        assert!(at.is_sorted() && !help.contains("generate"), "{help}");
    }

    #[test]
    fn the_clap_definition_is_valid() {
        Program::command().debug_assert();
        let cli = Program::try_parse_from(["millstream", "check", "-c", "a.toml"]).unwrap();
        assert!(matches!(cli.command, Command::Check(args) if args.config == Path::new("a.toml")));
        let cli = Program::try_parse_from(["millstream", "status"]).unwrap();
        assert!(matches!(cli.command, Command::Status(args) if args.config == Path::new("millstream.toml")));
        let cli =
            Program::try_parse_from(["millstream", "run", "-c", "a.toml", "--until", "binlog.000007:4", "--json"])
                .unwrap();
        assert!(
            matches!(cli.command, Command::Run(args) if args.json && matches!(args.until, Some(Until::Position(_))))
        );
        let wrong = Program::try_parse_from(["millstream", "run", "-c", "a.toml", "--until", "tomorrow"]).unwrap_err();
        assert!(wrong.to_string().contains("current | a GTID set | FILE:POS"), "{wrong}");
        let cli = Program::try_parse_from(["millstream", "binlog", "a", "b", "--format", "json", "--stats"]).unwrap();
        let Command::Binlog(args) = cli.command else { panic!() };
        assert_eq!((args.sources.len(), args.format, args.stats), (2, binlog::Format::Json, true));
        let cli =
            Program::try_parse_from(["millstream", "set", "-c", "a.toml", "workers=2", "rows_per_second=5"]).unwrap();
        assert!(matches!(cli.command, Command::Set(args) if args.settings.len() == 2));
        let cli =
            Program::try_parse_from(["millstream", "resync", "-c", "a.toml", "--truncate", "a.b", "c.d"]).unwrap();
        assert!(matches!(cli.command, Command::Resync(args) if args.truncate && args.tables == ["a.b", "c.d"]));
        for bad in [
            &["millstream", "set", "-c", "a.toml"][..],
            &["millstream", "set", "-c", "a.toml", "workers=0"],
            &["millstream", "resync", "-c", "a.toml"],
        ] {
            assert_eq!(Program::try_parse_from(bad).unwrap_err().exit_code(), 2, "{bad:?}");
        }
        for bad in [&["millstream"][..], &["millstream", "binlog"], &["millstream", "x"]] {
            assert_eq!(Program::try_parse_from(bad).unwrap_err().exit_code(), 2, "{bad:?}");
        }
    }

    #[test]
    fn a_failure_names_each_problem_and_each_cause_once() {
        let inner = io::Error::new(io::ErrorKind::NotFound, "no such thing");
        let error = Config::load(Path::new("/nonexistent")).unwrap_err();
        let failure = Failure::new(REFUSED, &error);
        assert_eq!(failure.causes.len(), 1);
        let mut out = Vec::new();
        Failure { code: 1, message: "a\nb".to_owned(), causes: vec![inner.to_string()] }.write_to(&mut out).unwrap();
        assert_eq!(String::from_utf8(out).unwrap(), "error: a\nerror: b\n  because: no such thing\n");
    }
}
