//! Writes the snapshot's rows and the backlog into the source.

use millstream_tests::server::Server;

/// The columns of the row with the key `id`, in the shape that sysbench has.
fn row(id: &str) -> String {
    format!("{id}, ({id}) % 1000, LEFT(SHA2({id}, 512), 119), LEFT(SHA2({id}, 256), 59)")
}

pub(crate) fn fill(server: &Server, rows: u32) {
    for first in (1..=rows).step_by(100_000) {
        server.sql(&format!(
            "SET cte_max_recursion_depth = {rows}; INSERT INTO side.t \
             WITH RECURSIVE n (i) AS (SELECT {first} UNION ALL SELECT i + 1 FROM n WHERE i < {}) SELECT {} FROM n",
            rows.min(first + 99_999),
            row("i")
        ));
    }
}

/// Writes one transaction for every ten rows, and returns their number. Each has four updates, two deletes and four inserts.
/// No key changes twice, so that neither program can omit a change.
pub(crate) fn backlog(server: &Server, rows: u32) -> u32 {
    let (transactions, new) = (rows / 10, [1, 2, 3, 4].map(|at| row(&format!("{rows} + n * 4 + {at}"))).join("), ("));
    let create = format!(
        "CREATE PROCEDURE side.backlog(n INT) WHILE n < {transactions} DO START TRANSACTION; \
         UPDATE t SET k = k + 1, c = REVERSE(c) WHERE id > n * 10 AND id <= n * 10 + 4; \
         DELETE FROM t WHERE id IN (n * 10 + 5, n * 10 + 6); INSERT INTO t VALUES ({new}); COMMIT; SET n = n + 1; END WHILE"
    );
    server.sql(&format!(
        "SET sql_log_bin = 0;\nDELIMITER //\n{create}//\nDELIMITER ;\nSET sql_log_bin = 1; CALL side.backlog(0)"
    ));
    transactions
}
