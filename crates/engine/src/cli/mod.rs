//! The command line: what may be typed, and the commands behind it.

pub mod binlog;
pub mod control;
mod generate;
mod log;
mod run;
mod state;
mod status;
mod verify;

use std::io::{self, Write};
use std::path::{Path, PathBuf};

use clap::{Args, Parser, Subcommand, ValueEnum};

use crate::config::{Config, Until};
use crate::control::protocol::Resync;
use crate::reason::StopReason;
use crate::status::Paused;
use crate::text::one_line;
use binlog::BinlogArgs;
use control::Setting;

/// Replicates MySQL into Apache Doris, exactly once.
#[derive(Debug, Parser)]
#[command(name = "millstream", version, about, max_term_width = 100)]
pub struct Cli {
    /// What to do.
    #[command(subcommand)]
    pub command: Command,
}

/// The whole command line: [`Cli`], and commands that came later.
#[derive(Debug, Parser)]
#[command(
    name = "millstream",
    version,
    about = "Replicates MySQL into Apache Doris, exactly once",
    max_term_width = 100
)]
pub struct Program {
    #[command(subcommand)]
    command: Commands,
}

#[derive(Debug, Subcommand)]
enum Commands {
    /// Replicate: existing rows first, then changes as they happen
    Run {
        #[command(flatten)]
        args: RunArgs,
        /// With --until current: prove that the copy is equal before ending, with the output and exit codes of `verify`
        #[arg(long, requires = "until")]
        verify: bool,
    },
    /// Look at source, tables and sink without changing anything, and print what a run will do
    Check(CheckArgs),
    /// Say how a pipeline is doing: servers, lag and tables, or why it stopped
    Status {
        #[command(flatten)]
        args: StatusArgs,
        /// Show it again every two seconds, until Ctrl-C
        #[arg(long)]
        watch: bool,
    },
    /// Stop reading from the source until `resume`; what was read is still delivered
    Pause(PauseArgs),
    /// Go on after `pause`
    Resume(PauseArgs),
    /// Change how fast a running engine reads snapshots, until it ends
    Set(SetArgs),
    /// Read tables again: beside the stream of the engine that runs, or when the next one starts
    Resync {
        #[command(flatten)]
        args: ResyncArgs,
        /// Only quarantined targets: with --truncate, the other targets of their tables are not emptied
        #[arg(long)]
        quarantined: bool,
    },
    /// Prove that the tables in Doris equal their source, while both go on changing
    Verify(verify::VerifyArgs),
    /// Move the state between a directory and an object store
    #[command(subcommand)]
    State(state::StateCommand),
    /// Show, filter or count the events of binlog files or of a server's log
    Binlog(Box<BinlogArgs>),
    /// Say what a code such as E0103 at the end of a message means, and what to do
    Explain(ExplainArgs),
    /// Write man pages and completions for shells
    #[command(hide = true)]
    Generate { dir: PathBuf },
}

impl Program {
    /// Runs its command to its end.
    ///
    /// # Errors
    /// What to print and what to exit with.
    pub fn execute(self) -> Result<(), Failure> {
        let command = match self.command {
            Commands::Run { args, verify } => return run::run(&args, verify),
            Commands::Verify(args) => return verify::verify(&args),
            Commands::Check(args) => Command::Check(args),
            Commands::Set(args) => Command::Set(args),
            Commands::Resync { args, quarantined } => return resync(&args, quarantined),
            Commands::Binlog(args) => Command::Binlog(args),
            Commands::Status { args, watch } => return status::show(&args, watch),
            Commands::Pause(args) => return args.send(control::Command::Pause),
            Commands::Resume(args) => return args.send(control::Command::Resume),
            Commands::State(state::StateCommand::Move(args)) => {
                return print_reply(state::move_state(&load(&args.config)?, args.back));
            }
            Commands::Explain(args) => return explain(&args),
            Commands::Generate { dir } => return generate::write(&dir).map_err(|e| Failure::new(FAILED, &e)),
        };
        execute(&Cli { command })
    }
}

/// `millstream pause` and `resume`.
#[derive(Debug, Args)]
struct PauseArgs {
    /// Configuration file (TOML)
    #[arg(short, long, value_name = "FILE")]
    config: PathBuf,
    /// One of the two; without it both. Snapshots wait while the stream does
    #[arg(value_enum)]
    what: Option<Part>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Part {
    Stream,
    #[value(alias = "snapshot")]
    Snapshots,
}

impl PauseArgs {
    fn send(&self, command: fn(Paused) -> control::Command) -> Result<(), Failure> {
        let what = Paused { stream: self.what != Some(Part::Snapshots), snapshots: self.what != Some(Part::Stream) };
        print_reply(control::tell_engine(&load(&self.config)?, &command(what)))
    }
}

/// The commands.
#[derive(Debug, Subcommand)]
#[allow(clippy::exhaustive_enums, reason = "the binary handles every command")]
pub enum Command {
    /// Replicate: existing rows first, then changes as they happen
    Run(RunArgs),
    /// Look at source, tables and sink without changing anything, and print what a run will do
    Check(CheckArgs),
    /// Say where every table of a pipeline stands, whether or not an engine runs
    Status(StatusArgs),
    /// Change how fast a running engine reads snapshots, until it ends
    Set(SetArgs),
    /// Read tables again: beside the stream of the engine that runs, or when the next one starts
    Resync(ResyncArgs),
    /// Show, filter or count the events of binlog files or of a server's log
    Binlog(Box<BinlogArgs>),
}

/// `millstream run`.
#[derive(Debug, Args)]
pub struct RunArgs {
    /// Configuration file (TOML)
    #[arg(short, long, value_name = "FILE")]
    pub config: PathBuf,
    /// End once every table is live and everything up to there is visible in the sink: current (the source's position at
    /// start), a GTID set, or FILE:POS
    #[arg(long, value_name = "WHERE")]
    pub until: Option<Until>,
    /// Print the final counts as one JSON object, the last line of stdout (of stderr when stdout is the sink)
    #[arg(long)]
    pub json: bool,
    /// Form of the log on stderr
    #[arg(long, value_enum, default_value_t)]
    pub log_format: LogFormat,
}

/// `millstream explain`.
#[derive(Debug, Args)]
struct ExplainArgs {
    /// The code; without it all are listed
    code: Option<String>,
}

/// `millstream check`.
#[derive(Debug, Args)]
pub struct CheckArgs {
    /// Configuration file (TOML)
    #[arg(short, long, value_name = "FILE")]
    pub config: PathBuf,
    /// Form of the log on stderr
    #[arg(long, value_enum, default_value_t)]
    pub log_format: LogFormat,
}

/// `millstream status`.
#[derive(Debug, Args)]
pub struct StatusArgs {
    /// Configuration file (TOML)
    #[arg(short, long, value_name = "FILE")]
    pub config: PathBuf,
    /// Print one JSON object
    #[arg(long)]
    pub json: bool,
}

/// `millstream set`.
#[derive(Debug, Args)]
pub struct SetArgs {
    /// Configuration file (TOML)
    #[arg(short, long, value_name = "FILE")]
    pub config: PathBuf,
    /// rows_per_second=N over all readers (0: no limit), workers=N
    #[arg(required = true, value_name = "NAME=N")]
    pub settings: Vec<Setting>,
}

/// `millstream resync`.
#[derive(Debug, Args)]
pub struct ResyncArgs {
    /// Configuration file (TOML)
    #[arg(short, long, value_name = "FILE")]
    pub config: PathBuf,
    /// Empty every target of the tables first. Needed for append targets; for upsert targets it also removes rows that the
    /// source does not have, and the targets lack rows until the tables are read
    #[arg(long)]
    pub truncate: bool,
    /// Every captured table. With --truncate, and asked for while no engine runs, the next run begins at the source's position
    /// of then: the way on from purged binlogs and from changes that cannot be followed
    #[arg(long, conflicts_with = "tables")]
    pub all: bool,
    /// Source tables
    #[arg(required_unless_present = "all", value_name = "DB.TABLE")]
    pub tables: Vec<String>,
}

/// Form of the log on stderr.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
#[allow(clippy::exhaustive_enums, reason = "the binary handles every form")]
pub enum LogFormat {
    /// For people.
    #[default]
    Text,
    /// One JSON object per line.
    Json,
}

/// A command that failed: what the process exits with, and why.
#[derive(Debug)]
pub struct Failure {
    /// [`FAILED`], [`REFUSED`] or [`NEEDS_A_PERSON`].
    pub code: u8,
    /// What happened; each line is one problem.
    pub message: String,
    /// What it came from, outermost first.
    pub causes: Vec<String>,
}

/// Refused before any change, and no waiting mends it.
pub const REFUSED: u8 = 2;
/// A fault that passes: another start may do better.
pub const FAILED: u8 = 1;
/// Stopped for something that a person has to put right.
pub const NEEDS_A_PERSON: u8 = 3;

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

    /// Writes it to standard error, in the form of the log. Where that is closed the exit code has to say it alone.
    pub fn print(&self) {
        log::last(self).ok();
    }

    /// Writes it for a person.
    ///
    /// # Errors
    /// The output is closed.
    pub fn write_to(&self, out: &mut impl Write) -> io::Result<()> {
        for line in self.message.lines() {
            writeln!(out, "error: {}", one_line(line))?;
        }
        for cause in &self.causes {
            writeln!(out, "  because: {}", one_line(cause))?;
        }
        Ok(())
    }
}

/// Runs a command to its end.
///
/// # Errors
/// What to print and what to exit with.
pub fn execute(cli: &Cli) -> Result<(), Failure> {
    match &cli.command {
        Command::Run(args) => run::run(args, false),
        Command::Check(args) => check(args),
        Command::Status(args) => status::show(args, false),
        Command::Set(args) => print_reply(control::set(&load(&args.config)?, &args.settings)),
        Command::Resync(args) => resync(args, false),
        Command::Binlog(args) => binlog(args),
    }
}

fn resync(args: &ResyncArgs, only_quarantined: bool) -> Result<(), Failure> {
    let resync = Resync { tables: args.tables.clone(), all: args.all, truncate: args.truncate };
    print_reply(control::ask_for_resync(&load(&args.config)?, resync, only_quarantined))
}

/// Prints what a request came to.
fn print_reply(result: Result<String, String>) -> Result<(), Failure> {
    let text = result.map_err(Failure::refused)?;
    ignore_closed(writeln!(io::stdout().lock(), "{}", one_line(&text))).map_err(|e| Failure::new(FAILED, &e))
}

fn explain(args: &ExplainArgs) -> Result<(), Failure> {
    let all = || StopReason::ALL.iter().map(|reason| format!("{}  {}\n", reason.code(), reason.title())).collect();
    let text: String = match &args.code {
        None => all(),
        Some(code) => match StopReason::parse(code) {
            Some(reason) => format!("{reason}\n"),
            None => return Err(Failure::refused(format!("there is no code {code}: `millstream explain` lists all"))),
        },
    };
    ignore_closed(write!(io::stdout().lock(), "{text}")).map_err(|e| Failure::new(FAILED, &e))
}

fn check(args: &CheckArgs) -> Result<(), Failure> {
    log::to_stderr(args.log_format);
    let config = load(&args.config)?;
    let checked = runtime()?.block_on(crate::pipeline::check(&config)).map_err(|e| Failure::new(REFUSED, &e))?;
    ignore_closed(write!(io::stdout().lock(), "{checked}")).map_err(|e| Failure::new(FAILED, &e))
}

fn binlog(args: &BinlogArgs) -> Result<(), Failure> {
    let told = |e: &binlog::Error| Failure::new(if e.is_usage() { REFUSED } else { FAILED }, e);
    let options = args.options().map_err(|e| told(&e))?;
    let mut out = io::BufWriter::with_capacity(256 << 10, io::stdout().lock());
    let (summary, result) = binlog::run(&options, &mut out);
    for note in &summary.notes {
        // Without stderr there is nobody to tell.
        let _unwritten = writeln!(io::stderr().lock(), "note: {note}");
    }
    match result {
        Err(e) if !e.is_broken_pipe() => {
            // What was printed before the fault stays readable.
            ignore_closed(out.flush()).map_err(|e| Failure::new(FAILED, &e))?;
            Err(told(&e))
        }
        _ => Ok(()),
    }
}

fn load(file: &Path) -> Result<Config, Failure> {
    Config::load(file).map_err(|e| Failure::new(REFUSED, &e))
}

fn runtime() -> Result<tokio::runtime::Runtime, Failure> {
    tokio::runtime::Builder::new_multi_thread().enable_all().build().map_err(|e| Failure::new(REFUSED, &e))
}

/// A reader that has gone away is no failure.
fn ignore_closed(result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(e) if e.kind() == io::ErrorKind::BrokenPipe => Ok(()),
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn the_command_line_is_sound() {
        Cli::command().debug_assert();
        Program::command().debug_assert();
        let cli = Cli::try_parse_from(["millstream", "check", "-c", "a.toml"]).unwrap();
        assert!(matches!(cli.command, Command::Check(args) if args.config == Path::new("a.toml")));
        let cli =
            Cli::try_parse_from(["millstream", "run", "-c", "a.toml", "--until", "binlog.000007:4", "--json"]).unwrap();
        assert!(
            matches!(cli.command, Command::Run(args) if args.json && matches!(args.until, Some(Until::Position(_))))
        );
        let wrong = Cli::try_parse_from(["millstream", "run", "-c", "a.toml", "--until", "tomorrow"]).unwrap_err();
        assert!(wrong.to_string().contains("current | a GTID set | FILE:POS"), "{wrong}");
        let cli = Cli::try_parse_from(["millstream", "binlog", "a", "b", "--format", "json", "--stats"]).unwrap();
        let Command::Binlog(args) = cli.command else { panic!() };
        assert_eq!((args.sources.len(), args.format, args.stats), (2, binlog::Format::Json, true));
        let cli = Cli::try_parse_from(["millstream", "set", "-c", "a.toml", "workers=2", "rows_per_second=5"]).unwrap();
        assert!(matches!(cli.command, Command::Set(args) if args.settings.len() == 2));
        let cli = Cli::try_parse_from(["millstream", "resync", "-c", "a.toml", "--truncate", "a.b", "c.d"]).unwrap();
        assert!(matches!(cli.command, Command::Resync(args) if args.truncate && args.tables == ["a.b", "c.d"]));
        for bad in [
            &["millstream", "set", "-c", "a.toml"][..],
            &["millstream", "set", "-c", "a.toml", "workers=0"],
            &["millstream", "resync", "-c", "a.toml"],
            &["millstream", "status"],
        ] {
            assert_eq!(Cli::try_parse_from(bad).unwrap_err().exit_code(), 2, "{bad:?}");
        }
        for bad in [&["millstream"][..], &["millstream", "binlog"], &["millstream", "check"], &["millstream", "x"]] {
            assert_eq!(Cli::try_parse_from(bad).unwrap_err().exit_code(), 2, "{bad:?}");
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
