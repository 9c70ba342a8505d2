//! A black-box random test of all features together.
//!
//! A run has several rounds. In each, one thread writes to the source and changes its schemas ([`workload`]), while
//! another injects faults and runs commands against the real binary ([`events`]). Then writes and faults stop, the
//! commands that `status` advises are run, and every target must equal the source ([`rest`]). The [`oracle`] reads both
//! sides itself and shares no code with the engine. A second pipeline, the [`neighbor`], writes to the same merged
//! tables. The [`heartbeat`] checks `status`, `wait` and `ms_freshness`. Loads finish out of order
//! all the time ([`reordering`]). With two [`hosts`], each round has a planned switchover. With one, the run ends
//! with [`restarts`] of the source.
//!
//! The full set has two runs with [`named`] settings. In the long test, each seed chooses them.
//!
//! `config=init` stands for the settings that `init` writes. Nobody then recovers a target during a round, and the
//! run fails if an upsert target or a mirror needs manual intervention.
//!
//! To add a feature, add a row to one of these tables:
//!
//! | Table | For |
//! |---|---|
//! | [`settings::CHOICES`] | a setting of the pipeline or of a server; also give it a value in [`named`] |
//! | [`writes::WRITES`], [`schema_changes::SCHEMA_CHANGES`] | something that happens at the source |
//! | [`events::EVENTS`] | a command or a fault |
//!
//! The seed fixes the other settings and the sequence of choices, but not their timing. No check depends on how fast the machine is: each one
//! polls until it holds, and fails only after [`patience`].
//!
//! | Variable | Effect |
//! |---|---|
//! | `CHAOS_SEED`, `CHAOS_SEEDS`, `CHAOS_ROUNDS` | the first seed, the number of seeds in the long test, and the rounds of each |
//! | `CHAOS_SET=name=value,…` | settings instead of those that are named or chosen |
//! | `CHAOS_WITHOUT=name,…` | events, writes and schema changes to omit |
//! | `CHAOS_PATIENCE` | seconds until a check fails |

pub(crate) mod advice;
mod cascades;
mod engines;
mod erasure;
mod events;
mod heartbeat;
mod hosts;
mod missing;
mod named;
mod neighbor;
mod oracle;
pub(crate) mod passwords;
mod recent_events;
mod reordering;
mod rest;
mod restarts;
mod rotation;
mod run;
mod schema_changes;
pub(crate) mod settings;
mod source;
mod table;
mod trace;
mod values;
mod verify;
mod workload;
mod writes;

use std::time::Duration;

use fastrand::Rng;

use run::Plan;

/// What the engine did wrong.
type Failure = String;

fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|text| text.parse().unwrap_or_else(|_| panic!("{name} must be a number")))
}

fn list(name: &str) -> Vec<String> {
    std::env::var(name).unwrap_or_default().split(',').filter(|item| !item.is_empty()).map(str::to_owned).collect()
}

/// Parses `name=value,…`.
fn pairs(settings: &str) -> impl Iterator<Item = (&str, &str)> {
    let items = settings.split(',').filter(|item| !item.is_empty());
    items.map(|item| item.split_once('=').expect("settings have the form name=value,…"))
}

/// How long a condition may take to hold. A healthy run needs a few seconds.
fn patience() -> Duration {
    Duration::from_secs(number("CHAOS_PATIENCE").unwrap_or(300))
}

/// One kind of write, schema change, command or fault.
struct Kind<F> {
    name: &'static str,
    weight: u32,
    run: F,
}

const fn kind<F>(name: &'static str, weight: u32, run: F) -> Kind<F> {
    Kind { name, weight, run }
}

/// The kinds of action that one round chooses from. Some are omitted at random, which makes rare combinations of the
/// others likely.
struct Mix<F: 'static>(Vec<&'static Kind<F>>);

impl<F> Mix<F> {
    fn new(all: &'static [Kind<F>], rng: &mut Rng) -> Self {
        let without = list("CHAOS_WITHOUT");
        Self(all.iter().filter(|kind| rng.u8(..4) > 0 && !without.iter().any(|name| name == kind.name)).collect())
    }

    fn draw(&self, rng: &mut Rng) -> Option<&'static Kind<F>> {
        let tickets: Vec<_> = self.0.iter().flat_map(|kind| (0..kind.weight).map(|_| *kind)).collect();
        rng.choice(tickets)
    }
}

#[test(long)]
fn at_rest_every_target_is_equal_or_named() {
    let first = number("CHAOS_SEED").unwrap_or(11);
    let seeds = number("CHAOS_SEEDS").unwrap_or(20);
    let rounds = number("CHAOS_ROUNDS").unwrap_or(8);

    let mut failures = Vec::new();
    for seed in first..first + seeds {
        if let Err(failure) = run::run(&Plan { seed, rounds, settings: "", reaches: &[] }) {
            failures.push(format!("CHAOS_SEED={seed} CHAOS_SEEDS=1 CHAOS_ROUNDS={rounds} .ci/long chaos: {failure}"));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}
