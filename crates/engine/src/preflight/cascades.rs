//! Reports which foreign key cascades are followed, and warns about the others.

use std::collections::BTreeSet;

use millstream_wire::Connection;

use crate::cascades::{Scope, catalog};
use crate::config::Config;
use crate::preflight::Findings;
use crate::preflight::settings::Facts;
use crate::schema::catalog::Catalog;
use crate::schema::ident::QualifiedName;

pub(super) async fn look(
    connection: &mut Connection,
    (config, facts, captured): (&Config, &Facts, &Catalog),
    found: &mut Findings,
) {
    if catalog::are_logged(facts.setting("innodb_native_foreign_keys")) {
        return;
    }
    let scope = Scope::new(config, captured.case, !found.ignores_cascades);
    let names = found.to_try(captured).into_iter().map(|(database, table)| scope.name(database, table)).collect();
    let is_captured = |name: &QualifiedName| scope.captures(name);
    match catalog::read(connection, (scope.case(), is_captured), names, &BTreeSet::new()).await {
        Ok(tables) => {
            found.warnings.extend(scope.unfollowed(&tables).warning());
            let followed = tables
                .iter()
                .filter(|(name, t)| !t.keys.is_empty() && !scope.lacks_key(name, t) && scope.follows(name))
                .count();
            if followed > 0 {
                let tables = if followed == 1 { "table" } else { "tables" };
                found.lines.push(format!("         foreign key cascades are not in the binlog; millstream follows them into {followed} {tables}"));
            }
        }
        Err(e) => found.warnings.push(format!("cannot read the foreign keys: {}", crate::error::chain(&e))),
    }
}
