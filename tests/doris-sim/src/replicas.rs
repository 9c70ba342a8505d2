//! Where replicas are placed, and what a table can do while some of them are down.

use crate::backends::{Backend, Backends, location};
use crate::table::{Schema, Table};
use std::collections::BTreeSet;

/// The indexes of the BEs that hold each tablet of a table. Tablets on the same BEs are listed once.
pub(crate) type Tablets = BTreeSet<Vec<usize>>;

impl Schema {
    /// The table's `replication_allocation`, such as `tag.location.default: 3`.
    pub(crate) fn allocation(&self) -> String {
        let by_number = || format!("tag.location.default: {}", self.property("replication_num").unwrap_or("3"));
        self.property("replication_allocation").map_or_else(by_number, str::to_owned)
    }

    fn replicas_by_tag(&self) -> Vec<(String, usize)> {
        let entry = |text: &str| {
            let (tag, count) = text.strip_prefix("tag.location.")?.split_once(": ")?;
            Some((tag.to_owned(), count.parse().ok()?))
        };
        self.allocation().split(", ").filter_map(entry).collect()
    }
}

impl Backends {
    /// Places the tablets of a new partition round robin, beginning at the first suitable BE.
    pub(crate) fn place(&self, schema: &Schema) -> Result<Tablets, String> {
        self.select(&schema.replicas_by_tag(), schema.bucket_count() as usize, "HDD")
    }

    /// The FE checks `replication_allocation` tag by tag as it parses it, even for a table without partitions.
    pub(crate) fn check_allocation(&self, schema: &Schema) -> Result<(), String> {
        let wanted = schema.replicas_by_tag();
        (1..=wanted.len()).try_for_each(|tags| self.select(&wanted[..tags], 1, "null").map(drop))
    }

    fn select(&self, wanted: &[(String, usize)], buckets: usize, medium: &str) -> Result<Tablets, String> {
        if self.is_decoupled {
            return Ok(Tablets::new());
        }
        let all = self.all();
        let total: usize = wanted.iter().map(|(_, count)| count).sum();
        let alive = all.iter().filter(|be| be.is_alive()).count();
        if alive < total {
            return Err(format!(
                "replication num should be less than the number of available backends. replication num is {total}, \
                 available backend num is {alive}"
            ));
        }
        let mut tablets = vec![Vec::new(); buckets.min(alive)];
        let mut failures = String::new();
        for (tag, count) in wanted {
            let mut hosts = BTreeSet::new();
            let candidates: Vec<usize> = (0..all.len())
                .filter(|i| all[*i].is_alive() && all[*i].tag == *tag)
                .filter(|i| self.allows_same_host || hosts.insert(all[*i].address.ip()))
                .collect();
            if candidates.len() < *count {
                let tag = location(tag);
                failures += &format!("\nreplication tag: {tag}, replication num: {count}, storage medium: {medium}");
            }
            for (bucket, tablet) in tablets.iter_mut().enumerate() {
                tablet.extend(candidates.iter().cycle().skip(bucket * count).take(*count));
            }
        }
        if failures.is_empty() {
            return Ok(tablets.into_iter().collect());
        }
        let details: String = wanted.iter().map(|(tag, _)| describe_tag(&all, tag)).collect();
        Err(format!(
            "Failed to find enough backend, please check the replication num,replication tag and storage medium and \
             avail capacity of backends or maybe all be on same host. Backends details: {details}\n\
             Create failed replications:{failures}"
        ))
    }

    /// Whether all replicas are alive. A heavy schema change does not start otherwise.
    pub(crate) fn is_stable(&self, table: &Table) -> bool {
        table.tablets.iter().flatten().all(|be| self.is_alive(*be))
    }

    /// The first tablet that has too few live replicas for a load.
    pub(crate) fn missing_quorum(&self, table: &Table) -> Option<NoQuorum> {
        let minimum = table.schema.property("min_load_replica_num").and_then(|n| n.parse::<usize>().ok());
        table.tablets.iter().find_map(|tablet| {
            let required = minimum.unwrap_or(tablet.len() / 2 + 1).min(tablet.len());
            let (alive, dead): (Vec<_>, _) = tablet.iter().map(|be| self.get(*be)).partition(Backend::is_alive);
            (alive.len() < required).then_some(NoQuorum {
                table: table.id,
                version: table.version,
                required,
                alive,
                dead,
            })
        })
    }

    /// A query needs one live replica of each tablet. The planner skips a table that was never loaded.
    pub(crate) fn check_readable(&self, table: &Table) -> Result<(), String> {
        let lost = table.tablets.iter().find(|tablet| tablet.iter().all(|be| !self.is_alive(*be)));
        let Some(tablet) = lost.filter(|_| table.version > 1) else { return Ok(()) };
        let reason = |be: &usize| {
            let Backend { id, tag, .. } = self.get(*be);
            format!("replica {}{id}'s backend {id} with tag {} does not exist or not alive", table.id, location(&tag))
        };
        let reasons: Vec<_> = tablet.iter().map(reason).collect();
        Err(format!("tablet {}2 has no queryable replicas. err: {}", table.id, reasons.join(", ")))
    }
}

fn describe_tag(all: &[Backend], tag: &str) -> String {
    let describe = |be: &Backend| {
        let state =
            if be.is_alive() { "hdd disks count={ok=1,}, ssd disk count={}" } else { "isAlive=false, exclude it" };
        format!("[backendId={}, host={}, {state}]", be.id, be.address.ip())
    };
    let tagged: Vec<_> = all.iter().filter(|be| be.tag == tag).map(describe).collect();
    format!("backends with tag {} is [{}], ", location(tag), tagged.join(", "))
}

/// A tablet with too few live replicas. Its error messages derive tablet, partition and replica IDs from the table ID.
pub(crate) struct NoQuorum {
    table: i64,
    version: u32,
    required: usize,
    alive: Vec<Backend>,
    dead: Vec<Backend>,
}

impl NoQuorum {
    /// The error of a load that is being planned.
    pub(crate) fn at_plan(&self) -> String {
        let Self { table, version, required, alive, dead } = self;
        let ids: Vec<_> = alive.iter().map(|be| be.id.to_string()).collect();
        format!(
            "errCode = 3, detailMessage = tablet {table}2 alive replica num {} < load required replica num {required}, \
             alive backends: [{}], detail: Visible Replicas:Visible version: {version}, Replicas: {}.",
            alive.len(),
            ids.join(","),
            self.describe(dead.iter().chain(alive))
        )
    }

    /// The error of a load that lost its quorum after it was planned.
    pub(crate) fn at_commit(&self, txn: i64) -> String {
        let Self { table, version, required, alive, dead } = self;
        let (written, failed, next) = (alive.len(), dead.len(), version + 1);
        format!(
            "Failed to commit txn {txn}, cause tablet {table}2 succ replica num {written} < load required replica num \
             {required}. table {table}, partition: [ id={table}1, commit version {next}, visible version {version} ], \
             this tablet detail: {written} replicas final succ: {{ {} }}; {failed} replicas write data failed: {{ {} }}, \
             please check BE log for details. Please try again later.",
            self.describe(alive.iter()),
            self.describe(dead.iter())
        )
    }

    fn describe<'a>(&self, backends: impl Iterator<Item = &'a Backend>) -> String {
        let replica = |be: &Backend| {
            let (table, version, id, alive) = (self.table, self.version, be.id, be.is_alive());
            format!("[replicaId={table}{id}, backendId={id}, backendAlive={alive}, version={version}, state=NORMAL]")
        };
        backends.map(replica).collect::<Vec<_>>().join(", ")
    }
}
