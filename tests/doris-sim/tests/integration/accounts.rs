//! Accounts: logins, GRANT and REVOKE, and what SHOW GRANTS says of them.

use crate::client::*;
use millstream_doris_sim::{Profile, SimOptions};

const PASSWORD: &str = "a:@%/é? #&";

#[test]
async fn accounts_can_be_created_used_and_dropped() {
    let sim = start().await;
    for statement in [
        format!("CREATE USER IF NOT EXISTS 'ms'@'%' IDENTIFIED BY '{PASSWORD}'"),
        "CREATE USER IF NOT EXISTS 'ms'@'%' IDENTIFIED BY 'other'".into(),
        "CREATE USER bare".into(),
    ] {
        sim.sql(&statement).unwrap();
    }
    let mut c = sql_as(&sim, "ms", PASSWORD).await.unwrap();
    assert_eq!(rows(&mut c, "SELECT current_user()").await, [[Some("'ms'@'%'".to_owned())]]);
    assert!(sql_as(&sim, "ms#group", PASSWORD).await.is_ok() && sql_as(&sim, "bare", "").await.is_ok());
    for (name, password) in [("ms", "other"), ("ms", ""), ("bare", "x"), ("nobody", "")] {
        let refused = sql_as(&sim, name, password).await.map(drop).unwrap_err();
        assert!(refused.contains(&format!("Access denied for user '{name}@127.0.0.1'")), "{refused}");
    }
    c.query_all("SET PASSWORD = PASSWORD('new')").await.unwrap();
    assert!(sql_as(&sim, "ms", PASSWORD).await.is_err() && sql_as(&sim, "ms", "new").await.is_ok());
    for (statement, want) in [
        ("CREATE USER 'ms'", "User 'ms'@'%' already exist"),
        ("CREATE USER 'a b'", "invalid user name: a b"),
        ("CREATE USER 'root'", "Can not create root user"),
        ("DROP USER 'admin'", "Can not drop system user"),
        ("DROP USER nobody", "User `nobody`@`%` does not exist."),
        ("GRANT SELECT_PRIV ON d.* TO nobody", "user 'nobody'@'%' does not exist"),
        ("GRANT SELECT_PRIV ON nodb.* TO ms", "database:nodb does not exist"),
        ("GRANT ADMIN_PRIV ON d.* TO ms", "ADMIN_PRIV and NODE_PRIV can only be granted/revoke on/from *.*.*"),
        ("SHOW GRANTS FOR nobody", "User: 'nobody'@'%' does not exist"),
    ] {
        assert_eq!(sim.sql(statement).unwrap_err(), format!("errCode = 2, detailMessage = {want}"), "{statement}");
    }
    sim.sql("DROP USER ms").unwrap();
    sim.sql("DROP USER IF EXISTS ms").unwrap();
    assert!(sql_as(&sim, "ms", "new").await.is_err());
}

#[test]
async fn grants_are_shown_as_each_release_writes_them() {
    for (profile, db, table) in [
        (Profile::V2_1, "internal.d: Select_priv Load_priv ", "internal.d.t: Alter_priv "),
        (Profile::V3_0, "internal.d: Select_priv,Load_priv", "internal.d.t: Alter_priv"),
        (Profile::V4_0, "internal.d: Select_priv,Load_priv", "internal.d.t: Alter_priv"),
    ] {
        let sim = start_with(SimOptions::profile(profile)).await;
        sim.sql("CREATE USER ms IDENTIFIED BY 'x'").unwrap();
        sim.sql("GRANT LOAD_PRIV, SELECT_PRIV, CREATE_PRIV ON internal.d.* TO ms").unwrap();
        sim.sql("GRANT ALTER_PRIV, CREATE_PRIV ON d.t TO ms").unwrap();
        for place in ["internal.d.*", "internal.d.t"] {
            sim.sql(&format!("REVOKE CREATE_PRIV ON {place} FROM 'ms'@'%'")).unwrap();
        }
        let mut c = sql_as(&sim, "ms", "x").await.unwrap();
        let set = c.query_all("SHOW GRANTS").await.unwrap();
        assert_eq!(set.text(0, "UserIdentity"), Some("'ms'@'%'"));
        assert!(set.text(0, "DatabasePrivs").unwrap().starts_with(&format!("{db}; internal.i")), "{profile:?}");
        assert_eq!(set.text(0, "TablePrivs"), Some(table), "{profile:?}");
        let refused = refusal(&mut c, "SHOW ALL GRANTS").await;
        assert!(refused.contains("privilege(s) for this operation"), "{refused}");
        assert!(refused.contains(if profile == Profile::V4_0 { "1105" } else { "1227" }), "{refused}");
    }
}
