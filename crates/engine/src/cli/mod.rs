//! The command line: its arguments, and the code that runs each command.

pub mod binlog;
mod check;
mod confirm;
pub mod control;
mod exit;
mod file;
mod generate;
mod help;
mod init;
mod log;
mod recovery;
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

use clap::{Args, Parser, Subcommand, ValueEnum};

use crate::config::Until;
use crate::config::on_existing::ExistingRows;
use crate::control::protocol::Resync;
use crate::control::resync::Kind;
use crate::reason::StopReason;
use crate::status::Paused;
use crate::text::advice::with_file;
use crate::text::one_line;
use binlog::BinlogArgs;
use control::Setting;
pub use exit::exit;
use file::{default_file, load, locate};
use runtime::runtime;

/// Replicates MySQL into Apache Doris, exactly once.
#[derive(Debug, Parser)]
#[command(name = "millstream", version, about, max_term_width = 100)]
pub struct Cli {
    /// The command to run.
    #[command(subcommand)]
    pub command: Command,
}

/// The complete command line: the commands of [`Cli`] and those that were added later.
#[derive(Debug, Parser)]
#[command(
    name = "millstream",
    version,
    about = "Replicates MySQL into Apache Doris, exactly once",
    help_template = help::template(&Commands::augment_subcommands(clap::Command::new("millstream"))),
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
    command: Commands,
}

#[derive(Debug, Subcommand)]
enum Commands {
    /// Inspect MySQL and Doris, and write a configuration file
    Init(init::InitArgs),
    /// Copy the existing rows, then replicate changes from the binlog
    #[command(after_help = "Examples:
  millstream run -c shop.toml                 replicate until stopped
  millstream run --until current --verify     catch up, compare Doris with the source, and exit")]
    Run {
        #[command(flatten)]
        args: RunArgs,
        /// Compare Doris with the source before exiting. Needs --until current. The output and exit codes are those of
        /// `verify`
        #[arg(long, requires = "until")]
        verify: bool,
        /// Override sink.on_existing: what to do with rows that a new target already has
        #[arg(long, value_name = "MODE")]
        on_existing: Option<ExistingRows>,
        /// Do not ask before `--on-existing truncate` destroys rows
        #[arg(short, long)]
        yes: bool,
    },
    /// Check settings, privileges and tables, and show what a run will do. Changes nothing
    #[command(after_help = "Examples:
  millstream check -c shop.toml
  millstream check --ddl > tables.sql")]
    Check {
        #[command(flatten)]
        args: CheckArgs,
        /// Also print the CREATE TABLE statements of the targets. The rest of the output becomes SQL comments
        #[arg(long)]
        ddl: bool,
        /// Print the result as JSON, with what the next start does with each target
        #[arg(long, conflicts_with = "ddl")]
        json: bool,
        /// Override sink.on_existing: what to do with rows that a new target already has
        #[arg(long, value_name = "MODE")]
        on_existing: Option<ExistingRows>,
    },
    /// Show connections, lag and table states, or why the pipeline stopped
    #[command(after_help = "Examples:
  millstream status --watch 'shop.order*'
  millstream status --exit-code > /dev/null || echo unhealthy")]
    Status {
        #[command(flatten)]
        args: StatusArgs,
        #[command(flatten)]
        options: status::Options,
    },
    /// Stop reading from the source until `resume`. Rows that were already read are still loaded
    Pause(PauseArgs),
    /// Continue after `pause`
    Resume(PauseArgs),
    /// Change the snapshot speed of a running pipeline. The change lasts until the process exits
    #[command(after_help = "Examples:
  millstream set rows_per_second=20000 workers=2
  millstream set throttle=off")]
    Set(set::Arguments),
    /// Take a new snapshot of tables. If the pipeline is not running, the next run does it
    #[command(after_help = "Examples:
  millstream resync shop.orders
  millstream resync --sweep shop.orders
  millstream resync --rebuild 'shop.*' '!shop.audit_log'
  millstream resync --all --quarantined")]
    Resync {
        #[command(flatten)]
        args: ResyncArgs,
        /// Resync only quarantined targets. With --truncate, the other targets of their tables are not emptied
        #[arg(long)]
        quarantined: bool,
        /// Write all rows of the upsert targets again, then remove the rows that exist only in Doris. The targets stay
        /// complete meanwhile. Histories are not changed. With --all, it acts like --rebuild if binlogs were purged
        #[arg(long, conflicts_with_all = ["truncate", "quarantined"])]
        sweep: bool,
        /// Fill new tables and swap them in. Rows that only Doris has are carried over, or kept in a dated table.
        /// With --all, binlogs are skipped if they were purged or cannot be read
        #[arg(long, conflicts_with_all = ["truncate", "quarantined", "sweep"])]
        rebuild: bool,
        /// Apply the configured buckets, partitions, indexes and replicas by copying the targets inside Doris. Reads nothing
        /// from the source. After a change of the configuration, restart the pipeline first
        #[arg(long, conflicts_with_all = ["truncate", "quarantined", "sweep", "rebuild"])]
        layout: bool,
        /// Do not ask before --truncate destroys rows
        #[arg(short, long)]
        yes: bool,
    },
    /// Resume the quarantined targets of tables from the binlog, without reading the tables again
    #[command(after_help = "The command only makes the request. `wait` succeeds once the targets have caught up:
  millstream retry shop.orders
  millstream wait --timeout 5m shop.orders")]
    Retry(recovery::RetryArgs),
    /// Wait until the targets of a running pipeline show every change up to a point
    Wait(wait::WaitArgs),
    /// Continue without transactions that the source lacks or has purged, or let a target with a gap count as complete
    Accept(recovery::AcceptArgs),
    /// Stop reporting targets as stale that the configuration has released on purpose
    Dismiss(recovery::DismissArgs),
    /// Release the Doris tables of a pipeline that no longer exists, so that another pipeline can write to them
    Retire(retire::RetireArgs),
    /// Compare upsert targets with the source, and histories with what was sent, while replication continues
    Verify(verify::VerifyArgs),
    /// Test the Doris features that replication relies on, in scratch tables. Does not need the source
    Selftest(selftest::SelftestArgs),
    /// Move the state between a directory and an object store
    #[command(subcommand)]
    State(state::StateCommand),
    /// Print, filter or count binlog events from files or a server
    Binlog(Box<BinlogArgs>),
    /// Describe an error code, such as E0103, and how to fix the error
    Explain(ExplainArgs),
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
        let command = match self.command {
            Commands::Run { args, verify, on_existing, yes } => {
                if on_existing == Some(ExistingRows::Truncate) {
                    confirm::truncation("--on-existing truncate", "--on-existing replace", yes)
                        .map_err(Failure::refused)?;
                }
                return run::run(&args, verify, on_existing);
            }
            Commands::Init(args) => return init::init(&args),
            Commands::Verify(args) => return verify::verify(&args),
            Commands::Check { args, ddl, json, on_existing } => {
                return check::check(&args, check::Options { ddl, json, on_existing });
            }
            Commands::Set(args) => return set::set(&args),
            Commands::Resync { args, quarantined, sweep, rebuild, layout, yes } => {
                if args.truncate && locate(&args.config)?.is_doris {
                    confirm::truncation("--truncate", "--rebuild", yes).map_err(Failure::refused)?;
                }
                let flags = [
                    (quarantined, Kind::Quarantined),
                    (sweep, Kind::Sweep),
                    (rebuild, Kind::Rebuild),
                    (layout, Kind::Layout),
                ];
                return resync(
                    &args,
                    flags.into_iter().find(|(is_set, _)| *is_set).map_or(Kind::Plain, |(_, kind)| kind),
                );
            }

            Commands::Accept(args) => return print_reply(recovery::accept(&locate(&args.config)?, &args.gtids)),

            Commands::Dismiss(args) => return print_reply(recovery::dismiss(&locate(&args.config)?, &args.targets)),
            Commands::Retry(args) => return print_reply(recovery::retry(&locate(&args.config)?, &args)),
            Commands::Wait(args) => return wait::wait(&locate(&args.config)?, &args),
            Commands::Retire(args) => return retire::retire(&args),
            Commands::Selftest(args) => return selftest::selftest(&args),
            Commands::Binlog(args) => Command::Binlog(args),
            Commands::Status { args, options } => return status::show(&args, &options),
            Commands::Pause(args) => return args.send(control::Command::Pause),
            Commands::Resume(args) => return args.send(control::Command::Resume),
            Commands::State(state::StateCommand::Move(args)) => {
                return print_reply(state::move_state(&locate(&args.config)?, args.back));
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
    #[arg(short, long, value_name = "FILE", default_value_os_t = default_file())]
    config: PathBuf,
    /// What to pause or resume. The default is both. Pausing the stream also pauses snapshots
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
        print_reply(control::tell_engine(&locate(&self.config)?, &command(what)))
    }
}

/// The commands of [`Cli`].
#[derive(Debug, Subcommand)]
#[allow(clippy::exhaustive_enums, reason = "the binary handles every command")]
pub enum Command {
    /// Copy the existing rows, then replicate changes from the binlog
    Run(RunArgs),
    /// Check settings, privileges and tables, and show what a run will do. Changes nothing
    Check(CheckArgs),
    /// Show the state of every table, even if the pipeline is not running
    Status(StatusArgs),
    /// Change the snapshot speed of a running pipeline. The change lasts until the process exits
    Set(SetArgs),
    /// Take a new snapshot of tables. If the pipeline is not running, the next run does it
    Resync(ResyncArgs),
    /// Print, filter or count binlog events from files or a server
    Binlog(Box<BinlogArgs>),
}

/// The arguments of `millstream run`.
#[derive(Debug, Args)]
pub struct RunArgs {
    /// Configuration file (TOML)
    #[arg(short, long, value_name = "FILE", default_value_os_t = default_file())]
    pub config: PathBuf,
    /// Exit when every table is live and the sink has all changes up to this position: current (the source's position
    /// at startup), a GTID set, or FILE:POS
    #[arg(long, value_name = "WHERE")]
    pub until: Option<Until>,
    /// Print the final counters as one JSON object on the last line of stdout (stderr if stdout is the sink)
    #[arg(long)]
    pub json: bool,
    /// Format of the log on stderr
    #[arg(long, value_enum, default_value_t)]
    pub log_format: LogFormat,
}

/// `millstream explain`.
#[derive(Debug, Args)]
struct ExplainArgs {
    /// The error code. Omit it to list all codes
    code: Option<String>,
}

/// The arguments of `millstream check`.
#[derive(Debug, Args)]
pub struct CheckArgs {
    /// Configuration file (TOML)
    #[arg(short, long, value_name = "FILE", default_value_os_t = default_file())]
    pub config: PathBuf,
    /// Format of the log on stderr
    #[arg(long, value_enum, default_value_t)]
    pub log_format: LogFormat,
}

/// The arguments of `millstream status`.
#[derive(Debug, Args)]
pub struct StatusArgs {
    /// Configuration file (TOML)
    #[arg(short, long, value_name = "FILE", default_value_os_t = default_file())]
    pub config: PathBuf,
    /// Print one JSON object
    #[arg(long)]
    pub json: bool,
}

/// The arguments of `millstream set`.
#[derive(Debug, Args)]
pub struct SetArgs {
    /// Configuration file (TOML)
    #[arg(short, long, value_name = "FILE", default_value_os_t = default_file())]
    pub config: PathBuf,
    /// rows_per_second=N (total for all readers; 0 means no limit) or workers=N (1 to 64)
    #[arg(required = true, value_name = "NAME=N")]
    pub settings: Vec<Setting>,
}

/// The arguments of `millstream resync`.
#[derive(Debug, Args)]
pub struct ResyncArgs {
    /// Configuration file (TOML)
    #[arg(short, long, value_name = "FILE", default_value_os_t = default_file())]
    pub config: PathBuf,
    /// Destroy the rows that only Doris has, such as histories, by emptying all targets of the tables first. They are
    /// incomplete until the snapshot finishes. --rebuild loses nothing
    #[arg(long)]
    pub truncate: bool,
    /// Resync all captured tables. With --truncate, no earlier binlogs are needed
    #[arg(long, conflicts_with = "tables")]
    pub all: bool,
    /// Source tables to resync, as names or as patterns like those of source.tables. Quote patterns for the shell
    #[arg(required_unless_present = "all", value_name = "DB.TABLE")]
    pub tables: Vec<String>,
}

/// The format of the log on stderr.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
#[allow(clippy::exhaustive_enums, reason = "the binary handles every form")]
pub enum LogFormat {
    /// Plain text.
    #[default]
    Text,
    /// One JSON object per line.
    Json,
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
    ///
    /// # Errors
    /// Fails if `out` cannot be written.
    pub fn write_to(&self, out: &mut impl Write) -> io::Result<()> {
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

/// Runs a command until it finishes.
///
/// # Errors
/// Returns the message to print and the exit code.
pub fn execute(cli: &Cli) -> Result<(), Failure> {
    match &cli.command {
        Command::Run(args) => run::run(args, false, None),
        Command::Check(args) => check::check(args, check::Options::default()),
        Command::Status(args) => status::show(args, &status::Options::default()),
        Command::Set(args) => print_reply(control::set_speed(&locate(&args.config)?, &args.settings)),
        Command::Resync(args) => resync(args, Kind::Plain),
        Command::Binlog(args) => binlog(args),
    }
}

fn resync(args: &ResyncArgs, kind: Kind) -> Result<(), Failure> {
    let resync = Resync { tables: args.tables.clone(), all: args.all, truncate: args.truncate };
    print_reply(control::ask_for_resync(&locate(&args.config)?, resync, kind))
}

/// Prints the result of a request.
fn print_reply(result: Result<String, String>) -> Result<(), Failure> {
    let text = result.map_err(Failure::refused)?;
    ignore_closed(writeln!(io::stdout().lock(), "{}", with_file(&one_line(&text), file::name().as_deref())))
        .map_err(|e| Failure::new(FAILED, &e))
}

fn explain(args: &ExplainArgs) -> Result<(), Failure> {
    let all = || StopReason::ALL.iter().map(|reason| format!("{}  {}\n", reason.code(), reason.title())).collect();
    let text: String = match &args.code {
        None => all(),
        Some(code) => match StopReason::parse(code) {
            Some(reason) => format!("{reason}\n"),
            None => {
                return Err(Failure::refused(format!(
                    "unknown error code {code}. Run `millstream explain` to list all codes"
                )));
            }
        },
    };
    ignore_closed(write!(io::stdout().lock(), "{text}")).map_err(|e| Failure::new(FAILED, &e))
}

fn binlog(args: &BinlogArgs) -> Result<(), Failure> {
    let told = |e: &binlog::Error| Failure::new(if e.is_usage() { REFUSED } else { FAILED }, e);
    let options = args.options().map_err(|e| told(&e))?;
    let mut out = io::BufWriter::with_capacity(256 << 10, io::stdout().lock());
    let (summary, result) = binlog::run(&options, &mut out);
    for note in &summary.notes {
        // A failure to write to stderr cannot be reported.
        let _unwritten = writeln!(io::stderr().lock(), "note: {note}");
    }
    match result {
        Err(e) if !e.is_broken_pipe() => {
            // Flush the events that were printed before the error.
            ignore_closed(out.flush()).map_err(|e| Failure::new(FAILED, &e))?;
            Err(told(&e))
        }
        _ => Ok(()),
    }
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
    use crate::config::Config;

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
        Cli::command().debug_assert();
        Program::command().debug_assert();
        let cli = Cli::try_parse_from(["millstream", "check", "-c", "a.toml"]).unwrap();
        assert!(matches!(cli.command, Command::Check(args) if args.config == Path::new("a.toml")));
        let cli = Cli::try_parse_from(["millstream", "status"]).unwrap();
        assert!(matches!(cli.command, Command::Status(args) if args.config == Path::new("millstream.toml")));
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
        ] {
            assert_eq!(Cli::try_parse_from(bad).unwrap_err().exit_code(), 2, "{bad:?}");
        }
        for bad in [&["millstream"][..], &["millstream", "binlog"], &["millstream", "x"]] {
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
