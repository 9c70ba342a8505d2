//! Lists the commands in groups, which clap cannot do, and explains those that do not exist.

use crate::text::width;

const GROUPS: [(&str, &[&str]); 2] = [
    ("Start", &["init", "check", "run", "selftest"]),
    ("Operate", &["status", "wait", "verify", "retry", "resync", "pause", "resume", "set", "explain"]),
];
/// The group of all other commands.
const REST: &str = "Rarely needed";

/// The template of `millstream --help`.
pub(super) fn template(program: &clap::Command) -> String {
    let rest = program.get_subcommands().filter(|command| !command.is_hide_set()).map(clap::Command::get_name);
    let rest = Vec::from_iter(rest.filter(|name| GROUPS.iter().all(|(_, names)| !names.contains(name))));
    let mut text = "{about}\n\n{usage-heading} {usage}\n".to_owned();
    for (heading, names) in GROUPS.into_iter().chain([(REST, &*rest)]) {
        text += &format!("\n{heading}:\n");
        for command in names.iter().filter_map(|name| program.find_subcommand(name)) {
            let about = command.get_about().map(ToString::to_string).unwrap_or_default();
            let names = core::iter::once(command.get_name()).chain(core::iter::repeat(""));
            text.extend(names.zip(width::wrapped(&about, 68)).map(|(name, line)| format!("  {name:10}{line}\n")));
        }
    }
    text + "\nOptions:\n{options}{after-help}"
}

/// The error for a command that users expect of a service, but that millstream does not have.
pub(super) fn instead_of(command: &str) -> Option<String> {
    let advice = match command {
        "start" => "`millstream run` starts the pipeline, and runs until it is stopped",
        "stop" => {
            "Press Ctrl-C or send SIGTERM to the process, for example with `systemctl stop`. It then commits its loads \
             and exits. `millstream pause` stops only the reading"
        }
        "restart" | "reload" => {
            "Run `millstream check`, stop the process with Ctrl-C or SIGTERM, and use `millstream run`"
        }
        _ => return None,
    };
    Some(format!("there is no command '{command}'. {advice}\n"))
}
