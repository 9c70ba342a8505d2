//! Statements about accounts: CREATE USER, DROP USER, SET PASSWORD, GRANT, REVOKE, SHOW GRANTS.

use super::errors::{Planner, sql_error};
use super::exec::detail;
use super::lex::Token;
use super::parse::Parser;
use super::privileges::needs;
use super::{Fail, Outcome, Session};
use crate::Shared;
use crate::accounts::{
    Account, CATALOG, COMPUTE_GROUP, Identity, On, Password, Place, Privilege, Privileges, STORAGE_VAULT,
};
use crate::options::Release;

/// An account management statement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Grant {
    Create {
        who: Identity,
        password: Option<Password>,
        comment: String,
        if_not_exists: bool,
    },
    Drop {
        who: Identity,
        if_exists: bool,
    },
    /// SET PASSWORD, by default for the current account.
    Password {
        who: Option<Identity>,
        password: Option<Password>,
    },
    Give {
        rights: Privileges,
        on: Place,
        who: Identity,
    },
    Take {
        rights: Privileges,
        on: Place,
        who: Identity,
    },
    Show {
        who: Option<Identity>,
        all: bool,
    },
    /// SHOW STORAGE VAULTS, which lists only those that the account may use.
    ShowVaults,
    /// SHOW COMPUTE GROUPS, likewise. Only its first column is simulated.
    ShowGroups,
}

/// Parses an account management statement. Returns `None` for any other statement.
pub(super) fn statement(p: &mut Parser) -> Result<Option<Grant>, String> {
    Ok(Some(if p.words("CREATE USER") {
        let if_not_exists = p.words("IF NOT EXISTS");
        let who = identity(p)?;
        let password = if p.words("IDENTIFIED BY") { password(p)? } else { None };
        let comment = if p.word("COMMENT") { p.text()? } else { String::new() };
        Grant::Create { who, password, comment, if_not_exists }
    } else if p.words("DROP USER") {
        let if_exists = p.words("IF EXISTS");
        Grant::Drop { who: identity(p)?, if_exists }
    } else if p.words("SET PASSWORD") {
        let who = if p.word("FOR") { Some(identity(p)?) } else { None };
        p.expect_symbol("=")?;
        let password = if p.word("PASSWORD") {
            p.expect_symbol("(")?;
            let plain = p.text()?;
            p.expect_symbol(")")?;
            Password::of(&plain)
        } else {
            hashed(&p.text()?)?
        };
        Grant::Password { who, password }
    } else if p.word("GRANT") {
        let (rights, on) = what(p)?;
        p.expect_word("TO")?;
        Grant::Give { rights, on, who: receiver(p)? }
    } else if p.word("REVOKE") {
        let (rights, on) = what(p)?;
        p.expect_word("FROM")?;
        Grant::Take { rights, on, who: receiver(p)? }
    } else if p.words("SHOW GRANTS") {
        let who = if p.word("FOR") { Some(identity(p)?) } else { None };
        Grant::Show { who, all: false }
    } else if p.words("SHOW STORAGE VAULTS") {
        Grant::ShowVaults
    } else if p.words("SHOW COMPUTE GROUPS") {
        Grant::ShowGroups
    } else if p.words("SHOW ALL GRANTS") {
        Grant::Show { who: None, all: true }
    } else {
        return Ok(None);
    }))
}

fn name_or_text(p: &mut Parser) -> Result<String, String> {
    if matches!(p.peek(), Some(Token::Text(_))) { p.text() } else { p.name() }
}

fn identity(p: &mut Parser) -> Result<Identity, String> {
    let name = name_or_text(p)?;
    let mut who = Identity::anywhere(&name);
    if p.symbol("@") {
        if p.symbol("(") {
            return Err("the simulator does not know accounts of domains".into());
        }
        who.host = name_or_text(p)?;
    }
    Ok(who)
}

fn receiver(p: &mut Parser) -> Result<Identity, String> {
    if p.word("ROLE") { Err("the simulator does not know roles".into()) } else { identity(p) }
}

fn password(p: &mut Parser) -> Result<Option<Password>, String> {
    if p.word("PASSWORD") { hashed(&p.text()?) } else { Ok(Password::of(&p.text()?)) }
}

fn hashed(text: &str) -> Result<Option<Password>, String> {
    if text.is_empty() {
        return Ok(None);
    }
    let wrong = || "Password hash should be a 41-digit hexadecimal number".to_owned();
    Password::hashed(text).map(Some).ok_or_else(wrong)
}

/// Parses a privilege list and its ON clause.
fn what(p: &mut Parser) -> Result<(Privileges, Place), String> {
    let mut rights = Privileges::default();
    loop {
        let name = name_or_text(p)?;
        if p.peek() == Some(&Token::Symbol("(")) {
            return Err("the simulator does not know rights on columns".into());
        }
        rights = rights.and(privileges(&name)?);
        if !p.symbol(",") {
            break;
        }
    }
    if !p.word("ON") {
        return Err("the simulator does not know roles".into());
    }
    if p.words("COMPUTE GROUP") || p.word("CLUSTER") {
        return Ok((rights, Place::ComputeGroup(name_or_text(p)?)));
    }
    if p.words("STORAGE VAULT") {
        return Ok((rights, Place::StorageVault(name_or_text(p)?)));
    }
    let mut parts = Vec::new();
    loop {
        parts.push(if p.symbol("*") { "*".to_owned() } else { p.name()? });
        if !p.symbol(".") {
            break;
        }
    }
    if !matches!(p.peek(), Some(Token::Word(w)) if w.eq_ignore_ascii_case("TO") || w.eq_ignore_ascii_case("FROM")) {
        return Err("the simulator does not know rights on resources and workload groups".into());
    }
    let (catalog, db, table) = match parts.as_slice() {
        [db] => (CATALOG, db.as_str(), "*"),
        [db, table] => (CATALOG, db.as_str(), table.as_str()),
        [catalog, db, table] => (catalog.as_str(), db.as_str(), table.as_str()),
        _ => return p.fail("a table"),
    };
    let (catalog_, db_, table_) = (catalog.to_owned(), db.to_owned(), table.to_owned());
    let place = match (catalog, db, table) {
        ("*", "*", "*") => Place::Global,
        ("*", ..) | (_, "*", "..") => return Err(format!("Do not support format: {catalog}.{db}.{table}")),
        (_, "*", "*") => Place::Catalog(catalog_),
        (_, "*", _) => return Err(format!("Do not support format: {catalog}.{db}.{table}")),
        (_, _, "*") => Place::Database(catalog_, db_),
        _ => Place::Table(catalog_, db_, table_),
    };
    Ok((rights, place))
}

fn privileges(name: &str) -> Result<Privileges, String> {
    use Privilege::{Admin, Alter, Create, Drop, Grant, Load, Node, Select, ShowView, Usage};
    Ok(Privileges::of(match name.to_ascii_uppercase().as_str() {
        "NODE_PRIV" => &[Node],
        "ADMIN_PRIV" => &[Admin],
        "GRANT_PRIV" => &[Grant],
        "SELECT_PRIV" | "READ_ONLY" => &[Select],
        "LOAD_PRIV" => &[Load],
        "ALTER_PRIV" => &[Alter],
        "CREATE_PRIV" => &[Create],
        "DROP_PRIV" => &[Drop],
        "USAGE_PRIV" => &[Usage],
        "SHOW_VIEW_PRIV" => &[ShowView],
        "ALL" | "READ_WRITE" => &[Select, Load, Alter, Create, Drop, ShowView],
        _ => return Err(format!("the simulator does not know the privilege {name}")),
    }))
}

/// Validates an account's user name.
fn check_name(shared: &Shared, who: &Identity) -> Result<(), Fail> {
    if who.name.is_empty() {
        return Err(detail("Does not support anonymous user"));
    }
    // Before 4.0, the regular expression has `.-_`, which is a character range.
    let old = shared.opts().release < Release::V4_0;
    let inside = |c: char| match c {
        '.'..='_' if old => true,
        '.' | '-' | '_' => !old,
        // Non-ASCII letters are allowed since 4.0.
        c => c.is_ascii_alphanumeric() || !old && c.is_alphabetic(),
    };
    if who.name.starts_with(|c: char| c.is_ascii_alphabetic() || !old && c.is_alphabetic())
        && who.name.chars().all(inside)
    {
        Ok(())
    } else {
        Err(detail(format!("invalid user name: {}", who.name)))
    }
}

pub(super) fn run(shared: &Shared, session: &Session, grant: Grant) -> Result<Outcome, Fail> {
    let needs = |what| needs(shared, session, Planner::Commands, (Privileges::GRANT, what), On::Cluster);
    let coded = |code, text: &str| sql_error(shared.release(), Planner::Commands, code, text);
    match grant {
        Grant::Create { who, password, comment, if_not_exists } => {
            check_name(shared, &who)?;
            if who == Identity::anywhere("root") {
                return Err(coded(5064, "Can not create root user"));
            }
            needs("GRANT")?;
            let text = format!("User {who} already exist");
            if !shared.world().accounts.create(who, password, comment) && !if_not_exists {
                return Err(detail(text));
            }
        }
        Grant::Drop { who, if_exists } => {
            check_name(shared, &who)?;
            if ["root", "admin"].iter().any(|name| who == Identity::anywhere(name)) {
                return Err(coded(5064, "Can not drop system user"));
            }
            needs("DROP USER")?;
            if !shared.world().accounts.drop(&who) && !if_exists {
                return Err(detail(format!("User `{}`@`{}` does not exist.", who.name, who.host)));
            }
        }
        Grant::Password { who, password } => {
            let who = who.unwrap_or_else(|| session.who.clone());
            check_name(shared, &who)?;
            if who != session.who {
                if who.name == "root" {
                    return Err(detail("Can not set password for root user, except root itself"));
                }
                needs("GRANT")?;
            }
            if !shared.world().accounts.set_password(&who, password) {
                return Err(detail(format!("user {who} does not exist")));
            }
        }
        Grant::Give { rights, on, who } => {
            check_name(shared, &who)?;
            check(shared, session, rights, &on)?;
            exists(shared, rights, &on)?;
            if !shared.world().accounts.grant(&who, on, rights) {
                return Err(detail(format!("user {who} does not exist")));
            }
        }
        Grant::Take { rights, on, who } => {
            check_name(shared, &who)?;
            check(shared, session, rights, &on)?;
            let mut world = shared.world();
            if world.accounts.get(&who).is_none() {
                return Err(detail(format!("Role default_role_rbac_{}@{} does not exist", who.name, who.host)));
            }
            if !world.accounts.revoke(&who, &on, rights) {
                return Err(coded(1141, "There is no such grant defined for user '%s' on host '%s'"));
            }
        }
        Grant::ShowVaults if !shared.opts().cloud => {
            return Err(detail("Storage Vault is only supported for cloud mode"));
        }
        Grant::ShowVaults => {
            let usage = Privileges::of(&[Privilege::Admin, Privilege::Usage]);
            let is_usable = shared.world().accounts.may(&session.who, usage, On::StorageVault(STORAGE_VAULT));
            let row =
                is_usable.then(|| [STORAGE_VAULT, "1", "provider: S3", "true"].map(|it| Some(it.to_owned())).to_vec());
            // The misspelling is Doris' own.
            return Ok(super::show::table(&["Name", "Id", "Propeties", "IsDefault"], Vec::from_iter(row)));
        }
        Grant::ShowGroups if !shared.opts().cloud => {
            return Err(detail("the simulator does not list groups in coupled mode"));
        }
        Grant::ShowGroups => {
            let usage = Privileges::of(&[Privilege::Admin, Privilege::Usage]);
            let is_usable = shared.world().accounts.may(&session.who, usage, On::ComputeGroup(COMPUTE_GROUP));
            let row = is_usable.then(|| vec![Some(COMPUTE_GROUP.to_owned())]);
            return Ok(super::show::table(&["Name"], Vec::from_iter(row)));
        }
        Grant::Show { who, all } => {
            let own = !all && who.as_ref().is_none_or(|who| *who == session.who);
            if let Some(who) = &who {
                check_name(shared, who)?;
            }
            if !own {
                needs("GRANT")?;
            }
            let world = shared.world();
            let wanted = if all { None } else { Some(who.unwrap_or_else(|| session.who.clone())) };
            if let Some(who) = wanted.as_ref().filter(|who| world.accounts.get(who).is_none()) {
                return Err(detail(format!("User: {who} does not exist")));
            }
            let shown = world.accounts.iter().filter(|a| wanted.as_ref().is_none_or(|who| a.who == *who));
            return Ok(show(shared.opts().release, shown));
        }
    }
    Ok(Outcome::Ok(0))
}

/// Checks that this account may grant or revoke these privileges on the object.
fn check(shared: &Shared, session: &Session, rights: Privileges, on: &Place) -> Result<(), Fail> {
    let (old, usage) = (shared.release() < Release::V3_0, rights.has_any(Privileges::of(&[Privilege::Usage])));
    if matches!(on, Place::ComputeGroup(_) | Place::StorageVault(_)) {
        if rights != Privileges::of(&[Privilege::Usage]) {
            return Err(detail("the simulator does not know other rights on compute groups and vaults"));
        }
    } else if usage && !old {
        return Err(detail("Can not grant/revoke Usage_priv to/from any other users or roles"));
    }
    if *on != Place::Global && rights.has_any(Privileges::ADMIN_OR_NODE) {
        return Err(detail("ADMIN_PRIV and NODE_PRIV can only be granted/revoke on/from *.*.*"));
    }
    let node = Privileges::of(&[Privilege::Node]);
    if rights.has_any(node) && !shared.may(&session.who, node, On::Cluster) {
        return Err(detail("Only user with NODE_PRIV can grant/revoke NODE_PRIV to other user"));
    }
    if old {
        // A grantor need not have the privileges that it grants.
        needs(shared, session, Planner::Commands, (Privileges::GRANT, "GRANT/ROVOKE"), on.asked())?;
        let text = "Can not grant/revoke USAGE_PRIV to/from database or table";
        return if usage { Err(detail(text)) } else { Ok(()) };
    }
    let all = rights.and(Privileges::of(&[Privilege::Grant]));
    let accounts = &shared.world().accounts;
    if accounts.may(&session.who, Privileges::ADMIN, On::Cluster) || accounts.may_all(&session.who, all, on.asked()) {
        return Ok(());
    }
    let names: Vec<_> = all.list().map(Privilege::name).collect();
    let text = format!("Access denied; you need all  [{}] privilege(s) for this operation", names.join(", "));
    Err(sql_error(shared.release(), Planner::Commands, 1223, text))
}

/// The object of a GRANT must exist, unless CREATE is granted.
fn exists(shared: &Shared, rights: Privileges, on: &Place) -> Result<(), Fail> {
    if rights.has_any(Privileges::of(&[Privilege::Create])) {
        return Ok(());
    }
    let (catalog, db, table) = match on {
        Place::Global | Place::ComputeGroup(_) | Place::StorageVault(_) => return Ok(()),
        Place::Catalog(c) => (c, None, None),
        Place::Database(c, db) => (c, Some(db), None),
        Place::Table(c, db, table) => (c, Some(db), Some(table)),
    };
    if catalog != CATALOG {
        return Err(detail(format!("catalog:{catalog} does not exist")));
    }
    let world = shared.world();
    let Some(db) = db.filter(|db| !["information_schema", "mysql"].contains(&db.as_str())) else { return Ok(()) };
    match (world.dbs.get(db), table) {
        (None, _) => Err(detail(format!("database:{db} does not exist"))),
        (Some(found), Some(table)) if !found.has(table) => Err(detail(format!("table:{table} does not exist"))),
        _ => Ok(()),
    }
}

/// The columns of SHOW GRANTS, and whether 2.1 has them.
const GRANTS: &[(&str, bool)] = &[
    ("UserIdentity", true),
    ("Comment", false),
    ("Password", true),
    ("Roles", true),
    ("GlobalPrivs", true),
    ("CatalogPrivs", true),
    ("DatabasePrivs", true),
    ("TablePrivs", true),
    ("ColPrivs", true),
    ("ResourcePrivs", true),
    ("CloudClusterPrivs", false),
    ("CloudStagePrivs", false),
    ("StorageVaultPrivs", false),
    ("WorkloadGroupPrivs", true),
    ("ComputeGroupPrivs", false),
];

fn show<'a>(release: Release, accounts: impl Iterator<Item = &'a Account>) -> Outcome {
    let old = release < Release::V3_0;
    let there = |i: usize| !old || GRANTS.get(i).is_some_and(|(_, always)| *always);
    let shown = |row: Vec<Option<String>>| row.into_iter().enumerate().filter(|(i, _)| there(*i)).map(|(_, v)| v);
    let mut rows: Vec<Vec<_>> = accounts.map(|account| shown(grants(account, old)).collect()).collect();
    rows.sort();
    let names: Vec<_> = GRANTS.iter().enumerate().filter(|(i, _)| there(*i)).map(|(_, (name, _))| *name).collect();
    super::show::table(&names, rows)
}

/// An account's row in SHOW GRANTS. `old` selects the format of Doris 2.1, where a space follows each privilege.
fn grants(account: &Account, old: bool) -> Vec<Option<String>> {
    let list = |rights: Privileges| {
        let names: Vec<_> = rights.list().map(Privilege::name).collect();
        if old { names.join(" ") + " " } else { names.join(",") }
    };
    let of = |level: fn(&Place) -> Option<String>| {
        let line = |(place, rights): (&Place, &Privileges)| level(place).map(|name| name + &list(*rights));
        let lines: Vec<_> = account.rights.iter().filter_map(line).collect();
        (!lines.is_empty()).then(|| lines.join("; "))
    };
    let groups =
        of(|place| if let Place::ComputeGroup(name) = place { Some(format!("{name}: Cluster_")) } else { None })
            .map(|text| text.replace("Cluster_Usage", "Cluster_usage"));
    vec![
        Some(account.who.to_string()),
        Some(account.comment.clone()),
        Some(if account.password.is_some() { "Yes" } else { "No" }.to_owned()),
        Some(account.role.to_owned()),
        of(|place| matches!(place, Place::Global).then(String::new)),
        of(|place| if let Place::Catalog(c) = place { Some(format!("{c}: ")) } else { None }),
        of(|place| if let Place::Database(c, db) = place { Some(format!("{c}.{db}: ")) } else { None }),
        of(|place| if let Place::Table(c, db, table) = place { Some(format!("{c}.{db}.{table}: ")) } else { None }),
        None,
        None,
        groups.clone(),
        None,
        of(|place| if let Place::StorageVault(name) = place { Some(format!("{name}: ")) } else { None }),
        Some(format!("normal: {}", list(Privileges::of(&[Privilege::Usage])))),
        groups,
    ]
}
