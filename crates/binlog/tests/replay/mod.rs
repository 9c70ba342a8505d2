//! Checks decoded rows against the server's final tables, and against the values that its binlog tool lists.

mod allocations;
mod bugs;
mod final_state;
mod mariadb;
mod partial_json;
