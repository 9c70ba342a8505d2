//! Ends the process.

/// Exits without running the destructors of C libraries, and without flushing standard output.
///
/// Other threads may still be running, for example a connectivity probe. The destructor of AWS-LC frees its random seed,
/// and a thread that then begins its first TLS handshake aborts the process, which replaces the exit code.
#[doc(hidden)]
pub fn exit(code: u8) -> ! {
    signal_hook::low_level::exit(code.into())
}
