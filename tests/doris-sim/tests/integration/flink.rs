//! What Flink CDC's pipeline asks of a cluster: it does all its SQL over HTTP, and never uses the SQL port.

use crate::client::*;
use millstream_doris_sim::{DorisSim, Profile, SimOptions};
use serde_json::{Value, json};

/// Runs a statement over HTTP, and returns the reply's `data`.
async fn run(sim: &DorisSim, database: &str, statement: &str) -> Value {
    let (auth, body) = (basic(sim), json!({ "stmt": statement }).to_string());
    let length = body.len().to_string();
    let headers = [("Authorization", auth.as_str()), ("Content-Length", &length), ("Content-Type", "application/json")];
    let request = format!("POST /api/query/default_cluster/{database}");
    let r = http(fe(sim), &request, &headers, body.as_bytes()).await.expect("an answer");
    assert_eq!((r.status, r.field("code").as_str()), (200, "0"), "{statement}: {}", r.body);
    r.json()["data"]["data"].clone()
}

/// Asks whether adding or dropping a column is a light schema change. Returns the reply's `code`.
async fn may_change(sim: &DorisSim, dropped: bool, column: &str) -> String {
    let (auth, body) = (basic(sim), json!({"isDropColumn": dropped, "columnName": column}).to_string());
    let length = body.len().to_string();
    let headers = [("Authorization", auth.as_str()), ("Content-Length", length.as_str())];
    let r = http(fe(sim), "GET /api/enable_light_schema_change/shop/orders", &headers, body.as_bytes()).await;
    r.expect("an answer").field("code")
}

#[test]
async fn tables_are_made_changed_loaded_and_dropped() {
    for profile in [Profile::V2_1, Profile::V3_0, Profile::V4_0] {
        let sim = DorisSim::start(SimOptions::profile(profile)).await.unwrap();
        let meta = "information_schema";
        let exists = "SELECT `SCHEMA_NAME` FROM `INFORMATION_SCHEMA`.`SCHEMATA` WHERE SCHEMA_NAME = 'shop'";
        assert_eq!(run(&sim, meta, exists).await, json!([]));
        run(&sim, meta, "CREATE DATABASE IF NOT EXISTS shop").await;
        assert_eq!(run(&sim, meta, exists).await, json!([["shop"]]));
        let rest =
            "DISTRIBUTED BY HASH(`id`) BUCKETS AUTO PROPERTIES ('replication_num'='1','light_schema_change'='true')";
        for (table, keys) in [("orders", "UNIQUE KEY(`id`)"), ("log", "DUPLICATE KEY(`id`)")] {
            let columns =
                "`id` BIGINT COMMENT '',`name` VARCHAR(60) COMMENT 'whose',`price` DECIMALV3(10,2) COMMENT ''";
            run(&sim, "shop", &format!("CREATE TABLE IF NOT EXISTS `shop`.`{table}`({columns}) {keys} {rest}")).await;
        }
        let column = |name: &str| {
            format!(
                "SELECT COLUMN_NAME FROM information_schema.`COLUMNS` WHERE TABLE_SCHEMA = 'shop' AND TABLE_NAME = 'orders' \
                 AND COLUMN_NAME = '{name}'"
            )
        };
        assert_eq!(run(&sim, "shop", &column("made")).await, json!([]));
        for (dropped, name, statement) in [
            (false, "made", "ALTER TABLE `shop`.`orders` ADD COLUMN `made` DATETIMEV2(3) COMMENT 'when'"),
            (false, "name", "ALTER TABLE `shop`.`orders` MODIFY COLUMN `name` VARCHAR(90) COMMENT 'whose'"),
            (true, "price", "ALTER TABLE `shop`.`orders` DROP COLUMN `price`"),
        ] {
            assert_eq!(may_change(&sim, dropped, name).await, "0", "{profile:?} {name}");
            run(&sim, "shop", statement).await;
        }
        assert_eq!(may_change(&sim, true, "id").await, "1");
        assert_eq!(run(&sim, "shop", &column("made")).await, json!([["made"]]));
        let auth = basic(&sim);
        let headers = [("Authorization", auth.as_str())];
        let schema = http(fe(&sim), "GET /api/shop/orders/_schema", &headers, b"").await.unwrap().json();
        let told: Vec<_> =
            schema["data"]["properties"].as_array().unwrap().iter().map(|c| (&c["name"], &c["type"])).collect();
        let types = [("id", "BIGINT"), ("name", "VARCHAR"), ("made", "DATETIMEV2")].map(|(n, t)| (json!(n), json!(t)));
        assert_eq!(told, types.iter().map(|(n, t)| (n, t)).collect::<Vec<_>>(), "{profile:?}");
        // Flink always names the delete sign. Tables without one ignore it.
        let hidden = [("hidden_columns", "__DORIS_DELETE_SIGN__"), ("two_phase_commit", "true")];
        for table in ["orders", "log"] {
            let rows = "{\"id\":1,\"name\":\"a\",\"__DORIS_DELETE_SIGN__\":\"0\"}\n{\"id\":2,\"name\":\"b\",\"__DORIS_DELETE_SIGN__\":\"1\"}";
            let r = load(&sim, &format!("shop.{table}"), &hidden, rows).await;
            assert_eq!(r.field("Status"), "Success", "{profile:?} {table}: {}", r.body);
            assert_eq!(finish(&sim, "shop", &r.field("TxnId"), "commit").await.0, "Success");
        }
        assert_eq!((sim.row_count("shop", "orders"), sim.row_count("shop", "log")), (1, 2), "{profile:?}");
        run(&sim, "shop", "TRUNCATE TABLE `shop`.`orders`").await;
        run(&sim, "shop", "DROP TABLE `shop`.`log`").await;
        assert_eq!((sim.row_count("shop", "orders"), sim.tables("shop").len()), (0, 1));
    }
}
