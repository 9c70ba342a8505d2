//! FEs that are not the master, and the size of request heads.

use base64::Engine as _;
use millstream_doris_sim::{DorisSim, Fault, Knob, Profile, Role, SimOptions};

use crate::client::{Response, http};

async fn start(profile: Profile, fe_role: Role) -> DorisSim {
    let options = SimOptions { fe_role, password: "Ms_pw1".into(), ..SimOptions::profile(profile) };
    let sim = DorisSim::start(options).await.unwrap();
    sim.create_database("ods");
    sim
}

async fn ask(url: &str, request: &str, headers: &[(&str, &str)]) -> Response {
    let login = format!("Basic {}", base64::engine::general_purpose::STANDARD.encode("ms:Ms_pw1"));
    let headers = [&[("Authorization", login.as_str())], headers].concat();
    http(url.strip_prefix("http://").unwrap().parse().unwrap(), request, &headers, b"").await.unwrap()
}

const STATE: &str = "GET /api/ods/get_load_state?label=never";

#[test]
async fn the_state_of_a_label_is_forwarded_from_the_master() {
    for role in [Role::Follower, Role::Observer] {
        let sim = start(Profile::V4_0, role).await;
        let (fe, master) = (sim.fe_url(), sim.master_url());
        let numbers = r#"{"msg":"success","code":0,"data":"UNKNOWN","count":0}"#;
        assert_eq!(ask(&fe, STATE, &[]).await.body, r#"{"msg":"success","code":"0","data":"UNKNOWN","count":"0"}"#);
        assert_eq!(ask(&fe, STATE, &[("Accept", "*/*")]).await.body, numbers);
        assert_eq!(ask(&master, STATE, &[]).await.body, numbers);
        sim.set(Knob::always(Fault::MasterDown));
        let url = master.replace("//", "//ms:Ms_pw1@") + "/api/ods/get_load_state";
        let error = format!("I/O error on GET request for \"{url}\": Connection refused");
        assert_eq!(ask(&fe, STATE, &[]).await.field("data"), error);
    }
    let sim = start(Profile::V2_1, Role::Follower).await;
    let master = sim.master_url().replace("//", "//ms:Ms_pw1@");
    assert!(ask(&sim.fe_url(), STATE, &[]).await.header("location").starts_with(&master));
}

#[test]
async fn an_fe_of_4_0_rejects_a_large_head() {
    let sim = start(Profile::V4_0, Role::Master).await;
    for (size, status) in [(7000, 307), (8200, 431)] {
        let columns = "c".repeat(size);
        let headers = [("Expect", "100-continue"), ("columns", columns.as_str())];
        assert_eq!(ask(&sim.fe_url(), "PUT /api/ods/a/_stream_load", &headers).await.status, status);
    }
}
