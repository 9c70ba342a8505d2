//! What a new user meets: `init`, `check`, `selftest`, the demo, and mistakes in the input.

mod applications;
mod bad_input;
mod check;
mod commands;
mod demo;
mod first_hour;
mod init_tls;
mod run_command;
mod samples;
mod selftest;
