//! Writes the snapshot's rows and the backlog into the source.

use millstream_tests::server::Server;

pub(crate) fn fill(server: &Server, rows: u32) {
    server.sql(&format!("SET cte_max_recursion_depth = {rows}; {}", insert(1, rows)));
}

/// Writes one transaction of ten changes for every ten rows. Returns the number of transactions.
pub(crate) fn backlog(server: &Server, rows: u32) -> u32 {
    let transactions = rows / 10;
    for some in Vec::from_iter(0..transactions).chunks(1000) {
        server.sql(&some.iter().map(|n| transaction(*n, rows)).collect::<String>());
    }
    transactions
}

/// Inserts rows of the shape that sysbench has.
fn insert(first: u32, last: u32) -> String {
    format!(
        "INSERT INTO side.t WITH RECURSIVE n (i) AS (SELECT {first} UNION ALL SELECT i + 1 FROM n WHERE i < {last}) \
         SELECT i, i % 1000, LEFT(SHA2(i, 512), 119), LEFT(SHA2(i, 256), 59) FROM n;"
    )
}

/// Four updates, two deletes and four inserts. No key changes twice, so that neither program can leave a change out.
fn transaction(n: u32, rows: u32) -> String {
    let (old, new) = (n * 10, rows + n * 4);
    format!(
        "BEGIN; UPDATE side.t SET k = k + 1, c = REVERSE(c) WHERE id > {old} AND id <= {old} + 4; \
         DELETE FROM side.t WHERE id IN ({old} + 5, {old} + 6); {} COMMIT;",
        insert(new + 1, new + 4)
    )
}
