//! Maps source tables to target tables.

use core::fmt;
use core::time::Duration;
use std::sync::Arc;

use millstream_doris_sink::Mode;

use super::Template;
use super::Writers;
use super::naming::Naming;
use super::shadows::{Shadows, work_table};
use crate::config::{NameCase, Pattern, fallback};
use crate::name::QualifiedName;

/// One `[[route]]` section. A table gets one target for each route that matches it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Route {
    /// The source tables that the route applies to.
    pub(crate) pattern: Pattern,
    /// The target database; may contain `{db}` and `{table}`.
    pub(crate) database: Template,
    /// The target table; may contain `{db}` and `{table}`.
    pub(crate) table: Template,
    /// The mode of the targets; `None` means `sink.mode`.
    pub(crate) mode: Option<Mode>,
    /// The name of each source table in the target, if that is a merged table.
    pub(super) shard: Option<Template>,
    /// The flush interval of the targets; `None` means `sink.flush.interval`.
    pub(super) interval: Option<Duration>,
}

impl Route {
    /// The target database and table for a source table that matches this route. A name that the user has written in
    /// full is never replaced.
    fn to(&self, source: &QualifiedName, case: NameCase, naming: Option<&Naming>) -> QualifiedName {
        let fill = |template: &Template, valid: fn(&Naming, String) -> String| {
            let name = template.fill(&self.pattern, source, case);
            match naming {
                Some(naming) if template.has_placeholder() => valid(naming, name),
                _ => name,
            }
        };
        let name = QualifiedName::new(&fill(&self.database, Naming::database), &fill(&self.table, Naming::table));
        match naming {
            Some(naming) if self.table.has_placeholder() => naming.distinct(name),
            _ => name,
        }
    }

    /// The route's target as a pattern, with `*` for each placeholder.
    pub(crate) fn outline(&self, default_mode: Mode) -> Target {
        Target {
            name: QualifiedName::new(&self.database.outline(), &self.table.outline()),
            mode: self.mode.unwrap_or(default_mode),
        }
    }

    /// Splits `to` at the first dot outside braces and parses both sides.
    pub(crate) fn parse_to(to: &str, groups: &[&str]) -> Result<(Template, Template), String> {
        let form = "must be of the form database.table and may contain {db} and {table}, such as \"ods.{table}_log\"";
        let Some((database, table)) = to.split_once('.') else { return Err(form.to_owned()) };
        if database.is_empty() || table.is_empty() || table.contains('.') {
            return Err(form.to_owned());
        }
        Ok((Template::parse(database, groups)?, Template::parse(table, groups)?))
    }
}

/// One target of a source table.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Target {
    /// The Doris table.
    pub(crate) name: QualifiedName,
    /// Whether it is an upsert or an append target.
    pub(crate) mode: Mode,
}

/// All routes, and the mode for tables without a route.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Routes {
    pub(crate) list: Vec<Route>,
    pub(crate) default_mode: Mode,
    /// `[[table]] mode`: the first match sets the mode of all of a table's targets.
    pub(crate) modes: Vec<(Pattern, Mode)>,
    /// See [`Config::naming`](super::Config::naming).
    pub(super) naming: Option<Arc<Naming>>,
    pub(crate) shadows: Shadows,
}

/// Two source tables (or two routes of one) that would write into one target table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TargetClash {
    /// The target, `db.table`.
    pub(crate) target: String,
    /// The source tables, each as `db.table`. They are equal if two routes of one table conflict.
    pub(crate) sources: [String; 2],
}

impl fmt::Display for TargetClash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { target, sources: [a, b] } = self;
        if a == b {
            write!(f, "route: two routes send {a} to {target}; remove one, or change its \"to\"")
        } else {
            write!(
                f,
                "route: {a} and {b} would both write to {target}; give each its own target, for example with {{db}} or \
                 {{table}} in \"to\". To merge them, set shard = \"{{db}}.{{table}}\" in the route, so that each has a shard name \
                 of its own"
            )
        }
    }
}

impl core::error::Error for TargetClash {}

impl Routes {
    /// The targets of one table: one per matching route in the order written, or `db.table` in the default mode.
    pub(crate) fn targets(&self, database: &str, table: &str, case: NameCase) -> Vec<Target> {
        self.targets_named(database, table, case, self.naming.as_deref())
    }

    /// Like [`Self::targets`], with another naming. Without one, the targets have the names that the routes give them.
    pub(crate) fn targets_named(
        &self,
        database: &str,
        table: &str,
        case: NameCase,
        naming: Option<&Naming>,
    ) -> Vec<Target> {
        if let Some(original) = self.shadows.original(database, table) {
            let source = QualifiedName::new(database, original);
            let mut targets = self.targets(database, original, case);
            targets.retain(|it| it.mode.holds_current_rows() && self.shard_of(&source, &it.name, case).is_none());
            return targets.into_iter().map(|it| Target { name: work_table(table, &it.name), ..it }).collect();
        }

        let mode = self.modes.iter().find(|(pattern, _)| pattern.matches(database, table, case)).map(|(_, mode)| *mode);
        let routed: Vec<Target> = self
            .list
            .iter()
            .filter(|r| r.pattern.matches(database, table, case))
            .map(|r| {
                let name = r.to(&QualifiedName::new(database, table), case, naming);
                Target { name, mode: mode.or(r.mode).unwrap_or(self.default_mode) }
            })
            .collect();
        if routed.is_empty() {
            let mode = mode.unwrap_or(self.default_mode);
            let valid = |it: &Naming| {
                it.distinct(QualifiedName::new(&it.database(database.to_owned()), &it.table(table.to_owned())))
            };
            let name = naming.map_or_else(|| QualifiedName::new(database, table), valid);
            return vec![Target { name, mode }];
        }
        routed
    }

    /// The Doris databases of the routes that name one table in full.
    pub(crate) fn databases_of_named_tables(
        &self,
        is_captured: impl Fn(&str, &str) -> bool,
        case: NameCase,
    ) -> impl Iterator<Item = String> {
        self.list.iter().filter(|route| route.pattern.is_exact()).filter_map(move |route| {
            let source = QualifiedName::new(route.pattern.database(), route.pattern.table());
            let applies = is_captured(&source.database, &source.table)
                && route.pattern.matches(&source.database, &source.table, case);
            applies.then(|| route.to(&source, case, self.naming.as_deref()).database.to_string())
        })
    }

    /// Whether Doris is known to distinguish table names that differ only in case.
    pub(crate) fn distinguishes_case(&self) -> bool {
        self.naming.as_ref().is_some_and(|naming| naming.distinguishes_case())
    }

    /// Whether `naming` replaces the name of any target of this table.
    pub(crate) fn replaces_name(
        &self,
        QualifiedName { database, table }: &QualifiedName,
        case: NameCase,
        naming: &Naming,
    ) -> bool {
        self.targets_named(database, table, case, Some(naming)) != self.targets_named(database, table, case, None)
    }

    /// Finds targets that would be written twice. Shards of a merged table clash only if they have the same shard name.
    pub(crate) fn clashes_among(
        &self,
        tables: impl Iterator<Item = (QualifiedName, Vec<Target>)>,
        case: NameCase,
    ) -> Vec<TargetClash> {
        let mut writers = Writers::new(self.distinguishes_case());
        let mut clashes = Vec::new();
        for (name, targets) in tables {
            for target in targets {
                let shard = self.shard_of(&name, &target.name, case);
                let source = name.to_string();
                let target = format!("{}.{}", target.name.database, target.name.table);
                match writers.clash(&target, shard.as_deref()) {
                    Some(other) => clashes.push(TargetClash { target, sources: [String::clone(other), source] }),
                    None => writers.add(&target, shard.as_deref(), source),
                }
            }
        }
        clashes
    }

    /// Whether the Doris table `sink` is a [fallback history](fallback) of a source table. It is not if a route names it.
    pub(crate) fn has_fallback(&self, source: &QualifiedName, sink: &QualifiedName, case: NameCase) -> bool {
        if !sink.table.ends_with(fallback::SUFFIX) {
            return false;
        }

        let targets = self.targets(&source.database, &source.table, case);
        let names = || targets.iter().map(|to| &to.name);
        names().all(|routed| routed != sink) && names().any(|routed| fallback::is_fallback(routed, sink))
    }

    /// Whether the settings of a route from `source` to `routed` apply to the Doris table `sink`.
    pub(crate) fn is_target(
        &self,
        source: &QualifiedName,
        routed: &QualifiedName,
        sink: &QualifiedName,
        case: NameCase,
    ) -> bool {
        routed == sink || fallback::is_fallback(routed, sink) && self.has_fallback(source, sink, case)
    }

    /// Whether `route` maps this source table to this target.
    pub(super) fn leads(&self, route: &Route, source: &QualifiedName, sink: &QualifiedName, case: NameCase) -> bool {
        if let Some(original) = self.shadows.original(&source.database, &source.table) {
            let original = QualifiedName::new(&source.database, original);
            return route.pattern.matches(&original.database, &original.table, case)
                && work_table(&source.table, &route.to(&original, case, self.naming.as_deref())) == *sink;
        }

        // Of the many routes that one table can have, this rules out most without building a name.
        let may_lead =
            route.table.literal().is_none_or(|table| table == &*sink.table || sink.table.ends_with(fallback::SUFFIX));
        may_lead && route.pattern.matches(&source.database, &source.table, case) && {
            let QualifiedName { database, table } = route.to(source, case, self.naming.as_deref());
            self.is_target(source, &QualifiedName::new(&database, &table), sink, case)
        }
    }

    /// The shard name of a source table in the target `sink`; `None` unless that is a merged table.
    pub(crate) fn shard_of(&self, source: &QualifiedName, sink: &QualifiedName, case: NameCase) -> Option<String> {
        let mut merging = self.list.iter().filter_map(|route| Some((route, route.shard.as_ref()?)));
        let (route, shard) = merging.find(|(route, _)| self.leads(route, source, sink, case))?;
        Some(shard.fill(&route.pattern, source, case))
    }

    /// Whether any route leads to a merged table.
    pub(crate) fn has_shards(&self) -> bool {
        self.list.iter().any(|route| route.shard.is_some())
    }

    /// The routes that match none of `tables`. They have no effect, so the caller should warn about them.
    pub(crate) fn unused<'a>(&'a self, tables: &'a [QualifiedName], case: NameCase) -> impl Iterator<Item = &'a Route> {
        self.list.iter().filter(move |r| {
            !tables.iter().any(|QualifiedName { database: d, table: t }| r.pattern.matches(d, t, case))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::NameCase::Sensitive;
    use super::*;

    fn route(pattern: &str, to: &str, mode: Mode) -> Route {
        let (database, table) = Route::parse_to(to, &[]).unwrap();
        Route {
            pattern: Pattern::parse(pattern).unwrap(),
            database,
            table,
            mode: Some(mode),
            shard: None,
            interval: None,
        }
    }

    fn clashes_of(routes: &Routes, tables: &[(&str, &str)]) -> Vec<TargetClash> {
        let tables = tables
            .iter()
            .map(|(database, table)| (QualifiedName::new(database, table), routes.targets(database, table, Sensitive)));
        routes.clashes_among(tables, Sensitive)
    }

    fn routes(sections: &str) -> Result<Routes, String> {
        let text = format!(
            "name = \"t\"\n[source]\nurl = \"mysql://u@h\"\ntables = [\"*.*\"]\n[sink]\ntype = \"doris\"\n\
             fe = [\"http://fe:8030\"]\nsql = \"fe:9030\"\nuser = \"u\"\n[state]\ndir = \"state\"\n{sections}"
        );
        let config = crate::config::Config::parse("c.toml".as_ref(), &text, &|_| None);
        config.map(|config| config.routes).map_err(|e| e.to_string())
    }

    #[test]
    fn a_regex_matches_the_whole_name_and_a_last_route_hides_it_from_later_ones() {
        let routes = routes(
            r#"[[route]]
            regex = 'shop_\d+\.(?<name>[a-z]+)_\d+'
            to = "ods.{name|upper}"
            shard = "{db}/{table}"
            last = true
            [[route]]
            match = "shop_*.*"
            to = "ods.{db}_{table|lower}""#,
        )
        .unwrap();
        let routed = |table: &str| -> Vec<_> {
            let shard = |to: &Target| routes.shard_of(&QualifiedName::new("shop_1", table), &to.name, Sensitive);
            routes.targets("shop_1", table, Sensitive).iter().map(|to| (to.name.table.to_string(), shard(to))).collect()
        };
        assert_eq!(routed("orders_07"), [("ORDERS".to_owned(), Some("shop_1/orders_07".to_owned()))]);
        assert_eq!(routed("orders_07_Old"), [("shop_1_orders_07_old".to_owned(), None)]);
        assert_eq!(clashes_of(&routes, &[("shop_1", "orders_1"), ("shop_2", "orders_1")]), []);
    }

    #[test]
    fn mistakes_in_a_route_name_their_key() {
        for (lines, says) in [
            ("regex = 'a)(b'\nto = 'o.t'", "route[0].regex: is not a valid regular expression"),
            ("regex = 'a'\nmatch = 'a.b'\nto = 'o.t'", "route[0].regex: cannot be used together with match"),
            ("regex = '(?<n>a)'\nto = 'o.t'\nshard = '{name}'", "route[0].shard: only the placeholders"),
            ("match = 'a.b'\nto = 'o.t'\nshard = ''", "route[0].shard: must not be empty"),
        ] {
            let error = routes(&format!("[[route]]\n{lines}")).unwrap_err();
            assert!(error.contains(says), "{error}");
        }
    }

    #[test]
    fn every_matching_route_is_a_target() {
        let routes = Routes {
            list: vec![
                route("shop.orders", "ods.orders_log", Mode::Append),
                route("shop.*", "dw_{db}.{table}", Mode::Upsert),
            ],
            default_mode: Mode::Upsert,
            modes: Vec::new(),
            naming: None,
            shadows: Shadows::default(),
        };
        let names = |t: &str| -> Vec<String> {
            routes
                .targets("shop", t, Sensitive)
                .iter()
                .map(|t| format!("{}.{} {}", t.name.database, t.name.table, t.mode))
                .collect()
        };
        assert_eq!(names("orders"), ["ods.orders_log append", "dw_shop.orders upsert"]);
        assert_eq!(names("items"), ["dw_shop.items upsert"]);
        assert_eq!(routes.targets("crm", "users", Sensitive).len(), 1);
        assert_eq!(&*routes.targets("crm", "users", Sensitive)[0].name.database, "crm");
        let everywhere = [(Pattern::parse("*.*").unwrap(), Mode::Append)];
        let routes = Routes { modes: everywhere.to_vec(), ..routes };
        for table in ["orders", "items", "others"] {
            assert!(routes.targets("shop", table, Sensitive).iter().all(|t| t.mode == Mode::Append), "{table}");
        }
    }

    #[test]
    fn two_tables_into_one_target_clash() {
        let routes = Routes {
            list: vec![route("*.orders", "ods.orders", Mode::Append)],
            default_mode: Mode::Upsert,
            modes: Vec::new(),
            naming: None,
            shadows: Shadows::default(),
        };
        let clashes = clashes_of(&routes, &[("a", "orders"), ("b", "orders"), ("a", "x")]);
        assert_eq!(clashes.len(), 1);
        assert_eq!(clashes[0].sources, ["a.orders", "b.orders"]);
        assert!(clashes_of(&routes, &[("ods", "orders"), ("b", "x")]).is_empty());
        let unrouted = clashes_of(&routes, &[("a", "orders"), ("ods", "Orders")]);
        assert_eq!(unrouted.len(), 1, "{unrouted:?}");
        assert_eq!(routes.unused(&[QualifiedName::new("x", "y")], Sensitive).count(), 1);
    }

    #[test]
    fn templates_reject_unknown_placeholders() {
        for bad in ["orders", "ods.", ".x", "ods.{tabel}", "ods.{table", "ods.t}", "a.b.c", "ods.{table|title}"] {
            assert!(Route::parse_to(bad, &[]).is_err(), "{bad}");
        }
    }
}
