//! Converts results into the form that Consul's watches pass to handlers. Some fields that the HTTP API leaves out are
//! always present.

use serde_json::{Value, json};

use super::plan::WatchType;

/// Extracts the result from a response. `null` if there is none.
pub fn extract(kind: WatchType, mut response: Value) -> Value {
    let show = match kind {
        WatchType::Key | WatchType::KeyPrefix => key,
        WatchType::Service => instance,
        WatchType::Checks => check,
        WatchType::Services | WatchType::Nodes | WatchType::Events | WatchType::Event => return response,
    };
    response.as_array_mut().into_iter().flatten().for_each(show);
    match kind {
        // The response is a list with one element.
        WatchType::Key => response.get_mut(0).map(Value::take).unwrap_or_default(),
        _ => response,
    }
}

fn key(entry: &mut Value) {
    fill(Some(entry), json!({ "Session": "" }));
}

fn instance(instance: &mut Value) {
    drop_from(instance.get_mut("Service"), &["PeerName"]);
    drop_from(instance.pointer_mut("/Service/Proxy"), &["Mode"]);
    instance.get_mut("Checks").and_then(Value::as_array_mut).into_iter().flatten().for_each(check);
}

fn check(check: &mut Value) {
    let definition = json!({
        "Interval": "0s", "Timeout": "0s", "DeregisterCriticalServiceAfter": "0s",
        "HTTP": "", "Header": null, "Method": "", "Body": "", "TLSServerName": "", "TLSSkipVerify": false,
        "TCP": "", "UDP": "", "GRPC": "", "GRPCUseTLS": false, "OSService": "",
    });
    fill(check.get_mut("Definition"), definition);
    drop_from(Some(check), &["Interval", "Timeout"]);
}

/// Adds missing fields.
fn fill(object: Option<&mut Value>, defaults: Value) {
    let (Some(Value::Object(object)), Value::Object(defaults)) = (object, defaults) else { return };
    for (name, value) in defaults {
        object.entry(name).or_insert(value);
    }
}

fn drop_from(object: Option<&mut Value>, names: &[&str]) {
    if let Some(Value::Object(object)) = object {
        object.retain(|name, _| !names.contains(&name.as_str()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_one_object_or_null_and_says_who_holds_it() {
        assert_eq!(extract(WatchType::Key, json!([{ "Key": "a" }])), json!({ "Key": "a", "Session": "" }));
        assert_eq!(extract(WatchType::Key, Value::Null), Value::Null);
        let held = json!([{ "Key": "a", "Session": "s" }]);
        assert_eq!(extract(WatchType::KeyPrefix, held.clone()), held);
        assert_eq!(extract(WatchType::KeyPrefix, Value::Null), Value::Null);
    }

    #[test]
    fn a_check_has_every_field_of_its_definition() {
        let check = json!({ "CheckID": "a", "Definition": { "TCP": "h:1" }, "Interval": "", "Timeout": "", "Status": "passing" });
        let of_service =
            extract(WatchType::Service, json!([{ "Checks": [check.clone()], "Service": { "PeerName": "" } }]));
        let check = &extract(WatchType::Checks, json!([check]))[0];
        assert_eq!(of_service, json!([{ "Checks": [check], "Service": {} }]));
        assert_eq!(check.as_object().unwrap().keys().collect::<Vec<_>>(), ["CheckID", "Definition", "Status"]);
        assert_eq!((&check["Definition"]["TCP"], &check["Definition"]["Interval"]), (&json!("h:1"), &json!("0s")));
        assert_eq!(check["Definition"].as_object().unwrap().len(), 14);
        assert_eq!(extract(WatchType::Nodes, json!([{ "Node": "a" }])), json!([{ "Node": "a" }]));
    }
}
