//! Finds the MySQL account that millstream is logged in as, and builds the GRANT statements for missing privileges.

use core::fmt;

use millstream_wire::{Connection, Error};

/// Lists the account's roles that are inactive in this session. Servers without roles lack these tables.
const INACTIVE: &str = "SELECT ROLE_NAME AS role FROM information_schema.APPLICABLE_ROLES WHERE ROLE_NAME NOT IN \
                        (SELECT ROLE_NAME FROM information_schema.ENABLED_ROLES WHERE ROLE_NAME IS NOT NULL) ORDER BY 1";

/// A MySQL account, quoted for use in GRANT.
#[derive(Clone, Debug)]
pub(crate) struct Account {
    name: String,
    /// Advice on activating an inactive role, which may have the missing privilege.
    role: Option<String>,
}

impl Account {
    pub(crate) async fn read(connection: &mut Connection) -> Result<Self, Error> {
        let answer = connection.query_all("SELECT CURRENT_USER()").await?;
        let (user, host) = answer.scalar().and_then(|account| account.rsplit_once('@')).unwrap_or(("", "%"));
        let escaped = |text: &str| text.replace('\\', "\\\\").replace('\'', "''");
        let name = format!("'{}'@'{}'", escaped(user), escaped(host));
        let mariadb = connection.version().is_mariadb();
        let role = match connection.query_all(INACTIVE).await {
            Ok(roles) => roles.text(0, "role").map(|role| activate(&name, role, mariadb)),
            Err(e) if e.server_error().is_some() => None,
            Err(e) => return Err(e),
        };
        Ok(Self { name, role })
    }

    #[cfg(test)]
    pub(crate) fn named(name: &str) -> Self {
        Self { name: name.to_owned(), role: None }
    }

    /// A message that names the missing privilege and its GRANT statement.
    pub(crate) fn lacks(&self, privilege: &str, on: &str) -> String {
        format!("{self} lacks {privilege} on {on}. Run: GRANT {privilege} ON {on} TO {self}{}", self.or_role())
    }

    /// The advice about an inactive role, or an empty string.
    fn or_role(&self) -> &str {
        self.role.as_deref().unwrap_or_default()
    }

    /// Inserts the account's name into a generic privilege error, and appends any advice about roles.
    pub(crate) fn describe(&self, problem: &str) -> String {
        let concerns = ["TO the user", "this user may see"].iter().any(|words| problem.contains(words));
        let told = problem.replace("TO the user", &format!("TO {self}"));
        if concerns { format!("{told}{}", self.or_role()) } else { told }
    }
}

fn activate(account: &str, role: &str, mariadb: bool) -> String {
    let statement = if mariadb {
        format!("SET DEFAULT ROLE `{}` FOR {account}", role.replace('`', "``"))
    } else {
        format!("SET DEFAULT ROLE ALL TO {account}")
    };
    format!(". The user has the inactive role {role}. If that role has the privilege, run: {statement}")
}

impl fmt::Display for Account {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_privilege_is_reported_with_its_grant() {
        let name = || "'u'@'%'".to_owned();
        let plain = Account::named("'u'@'%'");
        assert_eq!(
            plain.lacks("SELECT", "`d`.`t`"),
            "'u'@'%' lacks SELECT on `d`.`t`. Run: GRANT SELECT ON `d`.`t` TO 'u'@'%'"
        );
        for (mariadb, way) in [(false, "SET DEFAULT ROLE ALL TO 'u'@'%'"), (true, "SET DEFAULT ROLE `r` FOR 'u'@'%'")] {
            let account = Account { name: name(), role: Some(activate("'u'@'%'", "r", mariadb)) };
            assert!(account.lacks("SELECT", "*.*").ends_with(way), "{}", account.lacks("SELECT", "*.*"));
            assert!(account.describe("GRANT SELECT ON `d`.`t` TO the user").ends_with(way));
            assert_eq!(account.describe("it has no key"), "it has no key");
        }
    }
}
