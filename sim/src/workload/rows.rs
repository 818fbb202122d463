//! Compares a copy with its source, row by row: replicas, caches, the catalog, and the tables after a restore.

use std::time::Duration;

use hyper::Method;
use serde_json::Value;

use super::WorkloadClient;
use super::http::Reply;

const TIMEOUT: Duration = Duration::from_secs(5);

/// Fields that belong to one datacenter, and that a restore renews: indexes, and the hashes that cover them.
pub const INDEXES: &[&str] = &["CreateIndex", "ModifyIndex", "Hash", "Revision", "Compacted", "Zxid"];

/// The rows of a list. Any other response is one row, and 404 is none.
///
/// # Errors
/// What came in their place.
pub async fn read(client: &mut WorkloadClient, path: &str) -> Result<Vec<Value>, String> {
    let mut rows = match client.send(Method::GET, path, "", TIMEOUT).await {
        Reply::Response { status: 200, body, .. } => match serde_json::from_slice(&body).unwrap_or_default() {
            Value::Array(rows) => rows,
            row => vec![row],
        },
        Reply::Response { status: 404, .. } => Vec::new(),
        reply => return Err(format!("{path} at {} is answered {reply}", client.http.server())),
    };
    // The list of the policies lacks their rules.
    if path.starts_with("/v1/acl/policies") {
        for row in &mut rows {
            *row = client.get(&format!("/v1/acl/policy/{}", row["ID"].as_str().unwrap_or_default())).await?;
        }
    }
    Ok(rows)
}

/// Whether both have the same rows in any order, apart from the `ignored` fields at any depth.
///
/// # Errors
/// A row that only the copy has, and one that only the source has.
pub fn compare(what: &str, copy: &[Value], source: &[Value], ignored: &[&str]) -> Result<(), String> {
    let [mut extra, source] = [copy, source].map(|rows| Vec::from_iter(rows.iter().map(|row| without(row, ignored))));
    let mut missing = Vec::new();
    for row in source {
        match extra.iter().position(|other| *other == row) {
            Some(position) => drop(extra.remove(position)),
            None => missing.push(row),
        }
    }
    let extra = extra.first().map(|row| format!("has {row}"));
    match Vec::from_iter(extra.into_iter().chain(missing.first().map(|row| format!("lacks {row}")))) {
        differences if differences.is_empty() => Ok(()),
        differences => Err(format!("{what} {}", differences.join(", and "))),
    }
}

fn without(value: &Value, ignored: &[&str]) -> Value {
    match value {
        Value::Array(list) => list.iter().map(|item| without(item, ignored)).collect(),
        Value::Object(fields) => {
            let kept = fields.iter().filter(|(name, _)| !ignored.contains(&name.as_str()));
            kept.map(|(name, value)| (name.clone(), without(value, ignored))).collect()
        }
        other => other.clone(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_copy_has_each_row_of_its_source_once_and_no_other() {
        let [a, b, renewed] = [("a", 1), ("b", 1), ("a", 2)].map(|(key, at)| json!({"Key": key, "Of": [{"Hash": at}]}));
        let source = [a.clone(), b.clone()];
        let verdict = |copy: &[Value], ignored| compare("it", copy, &source, ignored);
        assert_eq!(verdict(&[b.clone(), renewed.clone()], INDEXES), Ok(()));
        assert_eq!(verdict(&[b.clone(), renewed.clone()], &[]), Err(format!("it has {renewed}, and lacks {a}")));
        assert_eq!(verdict(&source[..1], &[]), Err(format!("it lacks {b}")));
        assert_eq!(verdict(&[a.clone(), b, a.clone()], &[]), Err(format!("it has {a}")));
    }
}
