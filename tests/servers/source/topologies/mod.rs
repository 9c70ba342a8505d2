//! Sources as they run in production: replicas, clusters, proxies, crashes and restores.

mod clusters;
mod continuity;
mod lost_transactions;
mod mariadb;
mod recovery;
mod replicas;
mod start_time;
mod switchover;
mod upgrades;

use millstream_test_runner::is_long;
use millstream_tests::engine::{Engine, Output};
use millstream_tests::rig::{PATIENCE, Rig, assert_says};
use millstream_tests::server::{self, Flavor, REPL_PASSWORD, Server, ServerOptions};

const TABLE: &str = "CREATE DATABASE d; CREATE TABLE d.t (id INT PRIMARY KEY, v INT); INSERT INTO d.t VALUES (1, 1)";

fn options(flavor: Flavor) -> ServerOptions {
    let options = ServerOptions::new().flavor(flavor);
    if flavor.is_mysql_since((8, 0)) { options } else { options.flag("--log-slave-updates") }
}

fn start(flavor: Flavor) -> Option<Server> {
    server::or_skip(Server::start(options(flavor)))
}

/// `usual`, and in the long variant `others` too.
fn flavors(usual: Flavor, others: &[Flavor]) -> Vec<Flavor> {
    [&[usual][..], if is_long() { others } else { &[] }].concat()
}

fn follow(replica: &Server, primary: &Server) {
    let port = primary.port();
    replica.sql(&if replica.flavor().is_mysql_since((8, 4)) {
        format!(
            "CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = {port}, SOURCE_USER = 'repl', \
             SOURCE_PASSWORD = '{REPL_PASSWORD}', SOURCE_AUTO_POSITION = 1, GET_SOURCE_PUBLIC_KEY = 1; START REPLICA"
        )
    } else {
        let by = if replica.flavor().is_mariadb() { "MASTER_USE_GTID = slave_pos" } else { "MASTER_AUTO_POSITION = 1" };
        format!(
            "CHANGE MASTER TO MASTER_HOST = '127.0.0.1', MASTER_PORT = {port}, MASTER_USER = 'repl', \
             MASTER_PASSWORD = '{REPL_PASSWORD}', {by}; START SLAVE"
        )
    });
}

/// Runs replication statements, with the keywords of the server's version.
fn replication(server: &Server, statements: &str) {
    let is_current = server.flavor().is_mysql_since((8, 4));
    server.sql(&if is_current { statements.to_owned() } else { statements.replace("REPLICA", "SLAVE") });
}

fn promote(replica: &Server) {
    replication(replica, "STOP REPLICA; RESET REPLICA ALL");
}

fn catch_up(replica: &Server, primary: &Server) {
    let (position, wait) = if primary.flavor().is_mariadb() {
        ("gtid_binlog_pos", "MASTER_GTID_WAIT")
    } else {
        ("gtid_executed", "WAIT_FOR_EXECUTED_GTID_SET")
    };
    let position = primary.value(&format!("SELECT @@GLOBAL.{position}")).replace('\n', "");
    assert_eq!(replica.value(&format!("SELECT {wait}('{position}', 60)")), "0", "{}", replica.log());
}

/// Makes `old` read-only, and its replica `new` the primary. The tests write as root, which may still write to `old`.
fn switch_over(old: &Server, new: &Server) {
    old.sql("SET GLOBAL read_only = ON");
    catch_up(new, old);
    promote(new);
    new.sql("SET GLOBAL read_only = OFF");
}

/// Makes a former primary a replica of the current one.
fn rejoin(old: &Server, primary: &Server) {
    if old.flavor().is_mariadb() {
        old.sql("SET GLOBAL gtid_slave_pos = @@GLOBAL.gtid_binlog_pos");
    }
    follow(old, primary);
    catch_up(old, primary);
}

fn address(server: &Server) -> String {
    format!("127.0.0.1:{}", server.port())
}

fn url(hosts: &[&Server]) -> String {
    hosts[1..].iter().fold(hosts[0].url("repl"), |url, host| format!("{url},127.0.0.1:{}", host.port()))
}

/// Runs the last `millstream WORD …` command that `message` suggests.
#[track_caller]
fn follow_advice(rig: &Rig, message: &str, word: &str) {
    let (_, advice) = message.rsplit_once(&format!("`millstream {word} ")).unwrap_or_else(|| panic!("{message}"));
    let arguments = advice.split('`').next().unwrap().split(' ').skip(2);
    rig.succeeds(&[word].into_iter().chain(arguments).collect::<Vec<_>>());
}

#[track_caller]
fn stops_with(output: &Output, code: i32, words: &[&str]) {
    assert_eq!(output.exit.code, code, "{}", output.stderr);
    assert_says(&output.stderr, words);
}

/// Waits until the upsert target of `d.t` equals the table on `server`.
#[track_caller]
fn wait_until_equal(rig: &Rig, engine: &mut Engine, server: &Server) {
    let is_equal =
        || rig.table("up_d", "t").is_some() && rig.upsert_differences(&server.endpoint(), "d", "t").is_empty();
    engine.wait_until("equal table", is_equal);
}
