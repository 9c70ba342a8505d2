//! MySQL and MariaDB as sources (`docs/source.md`): the protocol, settings, statements and topologies.

mod catalog;
pub(crate) mod embedding;
mod failover;
pub(crate) mod foreign_keys;
mod generated_columns;
mod live_traffic;
mod ordinary_sql;
mod privileges;
mod protocol;
mod row_images;
mod start_and_until;
mod statements;
mod table_kinds;
mod topologies;
mod xa;
