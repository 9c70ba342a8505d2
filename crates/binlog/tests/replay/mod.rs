//! What the rows of a log say: replayed they are the server's tables, and value by value what the server's tool lists.

mod allocations;
mod bugs;
mod final_state;
mod mariadb;
mod partial_json;
