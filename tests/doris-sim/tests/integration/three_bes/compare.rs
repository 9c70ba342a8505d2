//! Removes from an answer what depends on the run: IDs, ports, times and the order of unordered rows.

use serde_json::{Value, json};

/// Pairs of a test case and a marker. The case's reply is compared only up to that marker.
const COMPARED_UP_TO: [(&str, &str); 2] = [
    // After the marker, the reply lists each replica's version history.
    ("load with two of three BEs down", "Visible version: "),
    // After the marker, the reply contains the row in the BE's binary format.
    ("flexible: bad value", "rc line"),
];

pub(super) fn comparable(exchange: &Value, answer: &Value) -> Value {
    let marker = COMPARED_UP_TO.iter().find(|(case, _)| exchange["case"] == *case).map(|(_, marker)| *marker);
    let mut answer = json!([answer["reply"], answer["error_page"]]);
    normalize(&mut answer, marker);
    if let Some(bytes) = answer[0].get_mut("LoadBytes").filter(|_| exchange["body"].is_null()) {
        *bytes = Value::Null;
    }
    if let Some(Value::Array(rows)) = answer[0].get_mut("rows")
        && !exchange["sql"].to_string().contains("ORDER BY")
    {
        rows.sort_by_key(Value::to_string);
    }
    answer
}

fn normalize(value: &mut Value, marker: Option<&str>) {
    match value {
        Value::Object(members) => {
            for (name, member) in members {
                if name.ends_with("TimeMs") || name == "ErrorURL" || name == "http_port" {
                    *member = Value::Null;
                }
                normalize(member, marker);
            }
        }
        Value::Array(items) => items.iter_mut().for_each(|item| normalize(item, marker)),
        Value::Number(number) => *value = number.to_string().into(),
        Value::String(text) if text.get(4..5) == Some("-") && text.get(13..14) == Some(":") => *text = "TIME".into(),
        Value::String(text) => *text = mask_ids(marker.and_then(|marker| text.split(marker).next()).unwrap_or(text)),
        _ => {}
    }
}

/// Replaces numbers of five or more digits. Transaction IDs are shorter, and must match.
fn mask_ids(text: &str) -> String {
    let runs = text.as_bytes().chunk_by(|a, b| a.is_ascii_digit() == b.is_ascii_digit());
    runs.map(|run| if run[0].is_ascii_digit() && run.len() >= 5 { "ID" } else { str::from_utf8(run).unwrap() })
        .collect()
}
