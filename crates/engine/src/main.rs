//! The `millstream` binary.
#![forbid(unsafe_code)]

use std::panic::{self, PanicHookInfo};
use std::process::ExitCode;

use clap::Parser;
use millstream_engine::checkpoint::MEND;
use millstream_engine::cli::{FAILED, Failure, NEEDS_A_PERSON, Program};

/// What one thread reads another one encodes and a third one sends.
#[global_allocator]
static MEMORY: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    panic::set_hook(Box::new(panic_hook));
    // Wrong usage prints its own message and exits with 2.
    match Program::parse().execute() {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            failure.print();
            ExitCode::from(failure.code)
        }
    }
}

/// A fault of the program is told like any other error and ends the process at once: nothing durable depends on a clean
/// end. redb takes a state file that was closed cleanly for a sound one, and trips over pages that were overwritten since.
fn panic_hook(info: &PanicHookInfo<'_>) {
    let place = info.location().map(ToString::to_string).unwrap_or_default();
    let text = info.payload_as_str().unwrap_or_default();
    let (code, message) = if place.contains("/redb-") {
        (NEEDS_A_PERSON, format!("the state is damaged (millstream.redb in the state directory; {text}); {MEND}"))
    } else {
        (FAILED, format!("a fault of millstream itself ({text} in {place}); please report it. Starting again is safe"))
    };
    Failure { code, message, causes: Vec::new() }.print();
    std::process::exit(code.into());
}
