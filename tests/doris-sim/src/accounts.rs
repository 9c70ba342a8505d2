//! Accounts, authentication and privileges, by the rules of Doris' built-in access control.
//!
//! A privilege on `*.*.*`, a catalog or a database applies to every table in it. Any privilege on a table makes its
//! database visible.

use super::Shared;
use super::http1::Head;
use super::sql::like;
use base64::Engine as _;
use sha1::{Digest, Sha1};
use std::collections::BTreeMap;
use std::fmt;

/// The only catalog there is.
pub(crate) const CATALOG: &str = "internal";

/// The only compute group in decoupled mode.
pub(crate) const COMPUTE_GROUP: &str = "default_compute_group";

/// The only storage vault in decoupled mode.
pub(crate) const STORAGE_VAULT: &str = "built_in_storage_vault";

/// A privilege, in the order in which Doris lists them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Privilege {
    Node,
    Admin,
    Grant,
    Select,
    Load,
    Alter,
    Create,
    Drop,
    Usage,
    ShowView,
}

impl Privilege {
    pub(crate) const ALL: [Self; 10] = [
        Self::Node,
        Self::Admin,
        Self::Grant,
        Self::Select,
        Self::Load,
        Self::Alter,
        Self::Create,
        Self::Drop,
        Self::Usage,
        Self::ShowView,
    ];

    /// The privilege's name in SHOW GRANTS.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Node => "Node_priv",
            Self::Admin => "Admin_priv",
            Self::Grant => "Grant_priv",
            Self::Select => "Select_priv",
            Self::Load => "Load_priv",
            Self::Alter => "Alter_priv",
            Self::Create => "Create_priv",
            Self::Drop => "Drop_priv",
            Self::Usage => "Usage_priv",
            Self::ShowView => "Show_view_priv",
        }
    }
}

/// A set of privileges. When it is a requirement, any one of them is enough.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Privileges(u16);

impl Privileges {
    pub(crate) const SELECT: Self = Self::of(&[Privilege::Admin, Privilege::Select]);
    pub(crate) const LOAD: Self = Self::of(&[Privilege::Admin, Privilege::Load]);
    pub(crate) const ALTER: Self = Self::of(&[Privilege::Admin, Privilege::Alter]);
    pub(crate) const CREATE: Self = Self::of(&[Privilege::Admin, Privilege::Create]);
    pub(crate) const DROP: Self = Self::of(&[Privilege::Admin, Privilege::Drop]);
    pub(crate) const GRANT: Self = Self::of(&[Privilege::Admin, Privilege::Grant]);
    pub(crate) const ADMIN: Self = Self::of(&[Privilege::Admin]);
    pub(crate) const ADMIN_OR_NODE: Self = Self::of(&[Privilege::Admin, Privilege::Node]);
    /// The privileges needed to create and load tables.
    pub(crate) const LOADER: Self =
        Self::of(&[Privilege::Select, Privilege::Load, Privilege::Alter, Privilege::Create, Privilege::Drop]);
    /// Any of these makes a database or table visible.
    pub(crate) const SHOW: Self = Self::of(&[
        Privilege::Admin,
        Privilege::Select,
        Privilege::Load,
        Privilege::Alter,
        Privilege::Create,
        Privilege::ShowView,
        Privilege::Drop,
    ]);

    pub(crate) const fn of(list: &[Privilege]) -> Self {
        let (mut set, mut i) = (0, 0);
        while i < list.len() {
            set |= 1 << list[i] as u16;
            i += 1;
        }
        Self(set)
    }

    pub(crate) const fn is_empty(self) -> bool {
        self.0 == 0
    }

    pub(crate) const fn and(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    pub(crate) const fn without(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }

    pub(crate) const fn has_any(self, other: Self) -> bool {
        self.0 & other.0 != 0
    }

    pub(crate) const fn has_all(self, other: Self) -> bool {
        self.0 & other.0 == other.0
    }

    pub(crate) fn list(self) -> impl Iterator<Item = Privilege> {
        Privilege::ALL.into_iter().filter(move |p| self.has_any(Self::of(&[*p])))
    }
}

/// The object of a privilege check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum On<'a> {
    Cluster,
    Database(&'a str),
    Table(&'a str, &'a str),
    ComputeGroup(&'a str),
    StorageVault(&'a str),
}

/// The object of a GRANT. Variants are in the order of SHOW GRANTS.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Place {
    Global,
    Catalog(String),
    Database(String, String),
    Table(String, String, String),
    ComputeGroup(String),
    StorageVault(String),
}

impl Place {
    /// The object on which the grantor needs the GRANT privilege.
    pub(crate) fn asked(&self) -> On<'_> {
        match self {
            Self::Global | Self::Catalog(_) | Self::ComputeGroup(_) | Self::StorageVault(_) => On::Cluster,
            Self::Database(_, db) => On::Database(db),
            Self::Table(_, db, table) => On::Table(db, table),
        }
    }
}

/// An account's name, as it was created.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Identity {
    pub(crate) name: String,
    /// The pattern of allowed client addresses.
    pub(crate) host: String,
}

impl Identity {
    /// An account with the host `%`.
    pub(crate) fn anywhere(name: &str) -> Self {
        Self { name: name.to_owned(), host: "%".to_owned() }
    }
}

impl fmt::Display for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "'{}'@'{}'", self.name, self.host)
    }
}

/// A stored password: its double SHA-1 hash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Password([u8; 20]);

impl Password {
    /// Returns `None` for an empty password.
    pub(crate) fn of(plain: &str) -> Option<Self> {
        (!plain.is_empty()).then(|| Self(Sha1::digest(Sha1::digest(plain.as_bytes())).into()))
    }

    /// The form `*HEX` of IDENTIFIED BY PASSWORD.
    pub(crate) fn hashed(text: &str) -> Option<Self> {
        let hex = text.strip_prefix('*').filter(|hex| hex.len() == 40 && hex.is_ascii())?;
        let mut hash = [0; 20];
        for (byte, digits) in hash.iter_mut().zip(hex.as_bytes().chunks(2)) {
            *byte = u8::from_str_radix(std::str::from_utf8(digits).ok()?, 16).ok()?;
        }
        Some(Self(hash))
    }
}

/// The credential that a client presents.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Proof<'a> {
    Plain(&'a str),
    /// A `mysql_native_password` response, and the salt that it was computed from.
    Scrambled(&'a [u8], &'a [u8; 20]),
}

impl Proof<'_> {
    fn fits(self, password: Option<Password>) -> bool {
        match (self, password) {
            (Self::Plain(plain), _) => Password::of(plain) == password,
            (Self::Scrambled(proof, _), None) => proof.is_empty(),
            (Self::Scrambled(proof, salt), Some(Password(hash))) => {
                let mixed = Sha1::new().chain_update(salt).chain_update(hash).finalize();
                let once: Vec<u8> = proof.iter().zip(mixed.iter()).map(|(a, b)| a ^ b).collect();
                proof.len() == hash.len() && *Sha1::digest(once) == hash
            }
        }
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Account {
    pub(crate) who: Identity,
    pub(crate) password: Option<Password>,
    pub(crate) comment: String,
    /// The account's role. Only the built-in accounts `root` and `admin` have one.
    pub(crate) role: &'static str,
    pub(crate) rights: BTreeMap<Place, Privileges>,
}

impl Account {
    /// A new account may read the system databases.
    fn new(who: Identity, password: Option<Password>, comment: String) -> Self {
        let own = |db: &str| (Place::Database(CATALOG.into(), db.into()), Privileges::of(&[Privilege::Select]));
        let rights = [own("information_schema"), own("mysql")].into();
        Self { who, password, comment, role: "", rights }
    }

    /// The privileges on an object, including those inherited from enclosing objects.
    fn held(&self, on: On<'_>) -> Privileges {
        self.rights.iter().fold(Privileges::default(), |held, (place, rights)| {
            let counts = match (place, on) {
                (Place::Global, _) => true,
                (Place::ComputeGroup(name), On::ComputeGroup(wanted))
                | (Place::StorageVault(name), On::StorageVault(wanted)) => name == wanted,
                (_, On::Cluster | On::ComputeGroup(_) | On::StorageVault(_))
                | (Place::ComputeGroup(_) | Place::StorageVault(_), _) => false,
                (Place::Catalog(c), _) => c == CATALOG,
                (Place::Database(c, db), On::Database(wanted) | On::Table(wanted, _)) => c == CATALOG && db == wanted,
                (Place::Table(c, db, table), On::Table(d, t)) => c == CATALOG && db == d && table == t,
                (Place::Table(..), On::Database(_)) => false,
            };
            if counts { held.and(*rights) } else { held }
        })
    }

    fn may(&self, need: Privileges, on: On<'_>) -> bool {
        let inside =
            |db: &str| self.rights.keys().any(|p| matches!(p, Place::Table(c, d, _) if c == CATALOG && d == db));
        self.held(on).has_any(need) || matches!(on, On::Database(db) if need == Privileges::SHOW && inside(db))
    }
}

/// All accounts.
#[derive(Debug)]
pub(crate) struct Accounts(Vec<Account>);

impl Default for Accounts {
    /// The built-in accounts, without passwords.
    fn default() -> Self {
        let account = |name: &str, role, rights| {
            let mut account = Account::new(Identity::anywhere(name), None, name.to_ascii_uppercase());
            account.role = role;
            account.rights.insert(Place::Global, rights);
            account
        };
        Self(vec![account("admin", "admin", Privileges::ADMIN), account("root", "operator", Privileges::ADMIN_OR_NODE)])
    }
}

impl Accounts {
    /// Adds the test account, which may manage and load tables in `databases` (all, if empty). For `root`, sets the
    /// password.
    pub(crate) fn add(&mut self, user: &str, password: &str, databases: &[String]) {
        let who = Identity::anywhere(user);
        if !self.create(who.clone(), Password::of(password), String::new()) {
            self.set_password(&who, Password::of(password));
            return;
        }
        let mut places: Vec<_> = databases.iter().map(|db| Place::Database(CATALOG.into(), db.clone())).collect();
        if places.is_empty() {
            places.push(Place::Catalog(CATALOG.into()));
        }
        for place in places {
            self.grant(&who, place, Privileges::LOADER);
        }
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Account> {
        self.0.iter()
    }

    pub(crate) fn get(&self, who: &Identity) -> Option<&Account> {
        self.0.iter().find(|a| a.who == *who)
    }

    fn get_mut(&mut self, who: &Identity) -> Option<&mut Account> {
        self.0.iter_mut().find(|a| a.who == *who)
    }

    /// Returns false if the account exists.
    pub(crate) fn create(&mut self, who: Identity, password: Option<Password>, comment: String) -> bool {
        if self.get(&who).is_some() {
            return false;
        }
        self.0.push(Account::new(who, password, comment));
        // The first matching host wins, so `%` is sorted last.
        self.0.sort_by(|a, b| a.who.name.cmp(&b.who.name).then_with(|| b.who.host.cmp(&a.who.host)));
        true
    }

    /// Returns false if there is no such account.
    pub(crate) fn drop(&mut self, who: &Identity) -> bool {
        let before = self.0.len();
        self.0.retain(|a| a.who != *who);
        self.0.len() < before
    }

    /// False if there is no such account.
    pub(crate) fn set_password(&mut self, who: &Identity, password: Option<Password>) -> bool {
        self.get_mut(who).map(|account| account.password = password).is_some()
    }

    /// False if there is no such account.
    pub(crate) fn grant(&mut self, who: &Identity, on: Place, rights: Privileges) -> bool {
        let Some(account) = self.get_mut(who) else { return false };
        let held = account.rights.entry(on).or_default();
        *held = held.and(rights);
        true
    }

    /// Returns false if none of the privileges was granted on the object.
    pub(crate) fn revoke(&mut self, who: &Identity, on: &Place, rights: Privileges) -> bool {
        let Some(account) = self.get_mut(who) else { return false };
        let Some(held) = account.rights.get_mut(on).filter(|held| held.has_any(rights)) else { return false };
        *held = held.without(rights);
        if held.is_empty() {
            account.rights.remove(on);
        }
        true
    }

    /// Authenticates a client. Returns its account, or the error message.
    pub(crate) fn login(&self, name: &str, host: &str, proof: Proof<'_>) -> Result<Identity, String> {
        let of_name: Vec<&Account> = self.0.iter().filter(|a| a.who.name == name).collect();
        let found = of_name.iter().find(|a| like(&a.who.host, host));
        match found {
            Some(account) if proof.fits(account.password) => Ok(account.who.clone()),
            _ => {
                let without = matches!(proof, Proof::Scrambled(proof, _) if proof.is_empty()) && !of_name.is_empty();
                let given = if without { "NO" } else { "YES" };
                Err(format!("Access denied for user '{name}@{host}' (using password: {given})"))
            }
        }
    }

    /// Whether an account has any of these privileges on an object.
    pub(crate) fn may(&self, who: &Identity, need: Privileges, on: On<'_>) -> bool {
        self.get(who).is_some_and(|account| account.may(need, on))
    }

    /// Whether an account has all of these privileges on an object.
    pub(crate) fn may_all(&self, who: &Identity, need: Privileges, on: On<'_>) -> bool {
        self.get(who).is_some_and(|account| account.held(on).has_all(need))
    }
}

impl Shared {
    /// Authenticates a request's Basic credentials. Returns `None` if they are missing or malformed. Doris strips
    /// `#group` from the user name.
    pub(crate) fn account(&self, head: &Head, host: &str) -> Option<Result<Identity, String>> {
        let encoded = head.header("authorization")?.strip_prefix("Basic ")?;
        let plain = base64::engine::general_purpose::STANDARD.decode(encoded.trim()).ok()?;
        let (name, password) = std::str::from_utf8(&plain).ok()?.split_once(':')?;
        let name = name.split('#').next().unwrap_or(name);
        Some(self.world().accounts.login(name, host, Proof::Plain(password)))
    }

    /// Whether an account has any of these privileges on an object.
    pub(crate) fn may(&self, who: &Identity, need: Privileges, on: On<'_>) -> bool {
        self.world().accounts.may(who, need, on)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn privileges_apply_to_contained_objects() {
        let mut all = Accounts::default();
        all.add("me", "pw", &[]);
        let who = Identity::anywhere("u");
        assert!(all.create(who.clone(), None, String::new()) && !all.create(who.clone(), None, String::new()));
        let db = |db: &str| Place::Database(CATALOG.into(), db.into());
        all.grant(&who, db("a"), Privileges::of(&[Privilege::Select, Privilege::Load]));
        all.grant(&who, Place::Table(CATALOG.into(), "b".into(), "t".into()), Privileges::of(&[Privilege::Alter]));
        for (need, on, want) in [
            (Privileges::SELECT, On::Database("a"), true),
            (Privileges::SELECT, On::Table("a", "x"), true),
            (Privileges::ALTER, On::Table("a", "x"), false),
            (Privileges::ALTER, On::Table("b", "t"), true),
            (Privileges::ALTER, On::Table("b", "u"), false),
            (Privileges::ALTER, On::Database("b"), false),
            (Privileges::SHOW, On::Database("b"), true),
            (Privileges::SHOW, On::Table("b", "u"), false),
            (Privileges::SHOW, On::Database("c"), false),
            (Privileges::SELECT, On::Database("information_schema"), true),
            (Privileges::SELECT, On::Cluster, false),
        ] {
            assert_eq!(all.may(&who, need, on), want, "{need:?} {on:?}");
        }
        for name in ["root", "admin", "me"] {
            assert!(all.may(&Identity::anywhere(name), Privileges::DROP, On::Table("c", "t")), "{name}");
        }
        let drop = Privileges::of(&[Privilege::Drop]);
        assert!(!all.revoke(&who, &db("a"), drop) && !all.revoke(&who, &db("c"), drop));
        assert!(all.revoke(&who, &db("a"), Privileges::of(&[Privilege::Load])));
        assert!(
            !all.may(&who, Privileges::LOAD, On::Database("a")) && all.may(&who, Privileges::SELECT, On::Database("a"))
        );
        assert!(all.drop(&who) && !all.drop(&who) && !all.may(&who, Privileges::SELECT, On::Database("a")));
    }

    #[test]
    fn plain_and_scrambled_passwords_authenticate() {
        let plain = "a:@%/é? #&";
        let mut all = Accounts::default();
        all.add("me", plain, &["a".into()]);
        assert!(!all.may(&Identity::anywhere("me"), Privileges::SELECT, On::Database("b")));
        let near = Identity { name: "me".into(), host: "10.0.%".into() };
        all.create(near.clone(), Password::of("near"), String::new());
        let salt = [7; 20];
        let scramble = |plain: &str| {
            let once = Sha1::digest(plain);
            let mixed = Sha1::new().chain_update(salt).chain_update(Sha1::digest(once)).finalize();
            once.iter().zip(mixed.iter()).map(|(a, b)| a ^ b).collect::<Vec<u8>>()
        };
        for (name, host, password, want) in [
            ("root", "1.1.1.1", "", Ok(Identity::anywhere("root"))),
            ("root", "1.1.1.1", "x", Err("YES")),
            ("me", "1.1.1.1", plain, Ok(Identity::anywhere("me"))),
            ("me", "1.1.1.1", "near", Err("YES")),
            ("me", "10.0.0.1", "near", Ok(near)),
            ("me", "10.0.0.1", plain, Err("YES")),
            ("nobody", "1.1.1.1", "", Err("YES")),
        ] {
            let want =
                want.map_err(|given| format!("Access denied for user '{name}@{host}' (using password: {given})"));
            assert_eq!(all.login(name, host, Proof::Plain(password)), want);
            let proof = if password.is_empty() { Vec::new() } else { scramble(password) };
            assert_eq!(all.login(name, host, Proof::Scrambled(&proof, &salt)), want);
        }
        let none = all.login("me", "1.1.1.1", Proof::Scrambled(&[], &salt));
        assert!(none.unwrap_err().ends_with("(using password: NO)"));
        assert_eq!(Password::hashed("*2470C0C06DEE42FD1618BB99005ADCA2EC9D1E19"), Password::of("password"));
        assert_eq!(Password::hashed("*2470"), None);
    }
}
