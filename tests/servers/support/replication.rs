//! Sets up replication between source servers, and switches their roles.

use millstream_tests::server::{ADMIN_PASSWORD, REPL_PASSWORD, Server};

pub(crate) fn follow(replica: &Server, primary: &Server) {
    follow_as(replica, primary, "repl", REPL_PASSWORD);
}

fn follow_as(replica: &Server, primary: &Server, user: &str, password: &str) {
    let port = primary.port();
    replica.sql(&if replica.flavor().is_mysql_since((8, 4)) {
        format!(
            "CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = {port}, SOURCE_USER = '{user}', \
             SOURCE_PASSWORD = '{password}', SOURCE_AUTO_POSITION = 1, GET_SOURCE_PUBLIC_KEY = 1; START REPLICA"
        )
    } else {
        let by = if replica.flavor().is_mariadb() { "MASTER_USE_GTID = slave_pos" } else { "MASTER_AUTO_POSITION = 1" };
        format!(
            "CHANGE MASTER TO MASTER_HOST = '127.0.0.1', MASTER_PORT = {port}, MASTER_USER = '{user}', \
             MASTER_PASSWORD = '{password}', {by}; START SLAVE"
        )
    });
}

/// Runs replication statements, with the keywords of the server's version.
pub(crate) fn replication(server: &Server, statements: &str) {
    let is_current = server.flavor().is_mysql_since((8, 4));
    server.sql(&if is_current { statements.to_owned() } else { statements.replace("REPLICA", "SLAVE") });
}

pub(crate) fn promote(replica: &Server) {
    replication(replica, "STOP REPLICA; RESET REPLICA ALL");
}

pub(crate) fn catch_up(replica: &Server, primary: &Server) {
    let (position, wait) = if primary.flavor().is_mariadb() {
        ("gtid_binlog_pos", "MASTER_GTID_WAIT")
    } else {
        ("gtid_executed", "WAIT_FOR_EXECUTED_GTID_SET")
    };
    let position = primary.value(&format!("SELECT @@GLOBAL.{position}")).replace('\n', "");
    assert_eq!(replica.value(&format!("SELECT {wait}('{position}', 60)")), "0", "{}", replica.log());
}

/// Makes `old` read-only, and its replica `new` the primary. The tests write as root, which may still write to `old`.
pub(crate) fn switch_over(old: &Server, new: &Server) {
    old.sql("SET GLOBAL read_only = ON");
    catch_up(new, old);
    promote(new);
    new.sql("SET GLOBAL read_only = OFF");
}

/// Makes a former primary a replica of the current one. It uses an account whose password no test changes.
pub(crate) fn rejoin(old: &Server, primary: &Server) {
    if old.flavor().is_mariadb() {
        old.sql("SET GLOBAL gtid_slave_pos = @@GLOBAL.gtid_binlog_pos");
    }
    follow_as(old, primary, "admin", ADMIN_PASSWORD);
    catch_up(old, primary);
}
