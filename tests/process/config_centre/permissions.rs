//! What hosts and developers see of a folder with access control.

use serde_json::{Value, json};

use crate::support::Cluster;

#[test]
fn a_host_reads_its_whole_folder_again_only_for_new_rights_or_a_new_rule() {
    let datacenter = Cluster::primary(1, &[]);
    let root = datacenter.client();
    let policy =
        |prefix: &str| json!({"Name": "host", "Rules": format!("key_prefix {prefix:?} {{ policy = \"read\" }}")});
    let id = root.put("/v1/acl/policy", policy("app/web/"))["ID"].clone();
    root.put("/v1/acl/role", json!({"Name": "hosts", "Policies": [{"ID": id}]}));
    let token = root.put("/v1/acl/token", json!({"Roles": [{"Name": "hosts"}]}));
    let host = root.with(token["SecretID"].as_str().unwrap());
    for prefix in ["app/", "other/"] {
        root.put(&format!("/v1/folder/rule/{prefix}"), json!({"Versions": 5, "Secret": true}));
    }
    let field = |list: &Value, name: &str| Value::from_iter(list.as_array().unwrap().iter().map(|it| it[name].clone()));
    // Before its first key, too. Otherwise a first push would print its secrets.
    assert_eq!(field(&host.get("/v1/folder/rules"), "Prefix"), json!(["app/"]));
    assert_eq!(host.get("/v1/folder/content/app/")["Keys"], json!([]));
    assert_eq!(host.send("GET", "/v1/folder/content/other/", "").status, 403);
    // `kv sync` would delete the files that it no longer sees.
    assert_eq!(host.send("GET", "/v1/folder/content/app/?host=h", "").status, 403);
    assert_eq!(host.send("GET", "/v1/folder/content/app/web/?host=h", "").status, 200);

    root.put("/v1/kv/app/db", 1);
    root.put("/v1/kv/app/web/old", 1);
    let mut since = host.get("/v1/folder/content/app/")["Revision"].clone();
    let mut changes = || {
        root.put("/v1/kv/app/web/new", &since);
        let content = host.get(&format!("/v1/folder/content/app/?since={since}"));
        since = content["Revision"].clone();
        assert_eq!(content["Rule"].is_object(), content["Complete"] == true);
        field(&content["Keys"], "Key")
    };
    root.delete_token(&root.create_token());
    assert_eq!(changes(), json!(["app/web/new"]));
    root.put("/v1/folder/rule/app/web/", json!({"Versions": 5}));
    assert_eq!(changes(), json!(["app/web/new", "app/web/old"]));
    root.put(&format!("/v1/acl/policy/{}", id.as_str().unwrap()), policy("app/"));
    assert_eq!(changes(), json!(["app/db", "app/web/new", "app/web/old"]));
    assert_eq!(changes(), json!(["app/web/new"]));
}

#[test]
fn a_developer_cannot_avoid_a_review_with_a_canary() {
    let datacenter = Cluster::primary(1, &[]);
    let root = datacenter.client();
    root.put("/v1/acl/policy", json!({"Name": "app", "Rules": "key_prefix \"app/\" { policy = \"write\" }"}));
    let token = root.put("/v1/acl/token", json!({"Policies": [{"Name": "app"}]}));
    let developer = root.with(token["SecretID"].as_str().unwrap());
    root.put("/v1/folder/rule/app/db/", json!({"Review": true}));
    let draft = |canary| json!({"Draft": "d", "Canary": canary, "Set": [{"Key": "app/db/pool", "Value": "MQ=="}]});
    for path in ["/v1/folder/content/app/", "/v1/folder/content/app/db/"] {
        assert_eq!(developer.send("PUT", path, draft("Host != \"\"").to_string()).status, 403);
        developer.put(path, draft(""));
        assert_eq!(developer.get(&format!("{path}?host=web-1"))["Keys"], json!([]));
        root.put(path, draft("Host != \"\""));
        assert_eq!(developer.get(&format!("{path}?host=web-1"))["Draft"], "d");
        // It would also reach the hosts of the other folder.
        developer.put(path, draft(""));
    }
}
