//! Follower and observer FEs. They redirect loads and list BEs themselves, but only the master knows the state of a label.

use super::Shared;
use super::fe::Answer;
use super::http1::Head;
use super::knob::Fault;
use super::options::{Release, Role};
use super::redirect::userinfo;
use super::reply::{envelope, quoted};

/// The response to `get_load_state` from an FE with this `role`. `of_master` is the master's response.
pub(crate) fn load_state(shared: &Shared, role: Role, head: &Head, of_master: Answer) -> Answer {
    let (Role::Follower | Role::Observer, Some(master)) = (role, shared.master_addr) else { return of_master };
    let url = format!("http://{}@{master}{}", userinfo(head).unwrap_or_default(), head.path);
    if shared.release() < Release::V3_1 {
        return Answer::Redirect(format!("{url}?{}", head.query));
    }
    if shared.knob("", "", |f| (*f == Fault::MasterDown).then_some(())).is_some() {
        let text = format!("I/O error on GET request for \"{url}\": Connection refused");
        return Answer::Json(envelope("Error", 1, quoted(&text)));
    }
    match of_master {
        Answer::Json(text) if head.header("accept").is_none() => Answer::Json(numbers_as_strings(&text)),
        other => other,
    }
}

/// Without an `Accept` header, the numbers in a forwarded reply become strings.
fn numbers_as_strings(envelope: &str) -> String {
    let code = &serde_json::from_str::<serde_json::Value>(envelope).unwrap_or_default()["code"];
    envelope
        .replacen(&format!("\"code\":{code}"), &format!("\"code\":\"{code}\""), 1)
        .replace("\"count\":0}", "\"count\":\"0\"}")
}
