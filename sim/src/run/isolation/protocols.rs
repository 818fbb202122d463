//! Tenants that send ordinary requests in each protocol. Only success counts: the model checks what responses contain.

use std::io;
use std::net::SocketAddr;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use futures_util::future::try_join;
use hyper::Method;
use quorate::state::zookeeper::ZnodeAcl;
use quorate::zookeeper::client::ZooKeeperFrameClient as ZooKeeperClient;
use quorate::zookeeper::wire::{ConnectHandshake, EVENT, JuteWriter, opcode};
use quorate_model::text;
use serde_json::{Value, json};

use super::tenant::{TIMEOUT, Tenant, delete, post};
use crate::node::{ETCD, ZOOKEEPER};
use crate::workload::http::Reply;

pub async fn keys_and_locks(Tenant { mut client, name, .. }: Tenant) -> Result<(), String> {
    let key = format!("{name}/key");
    let path = format!("/v1/kv/{key}");
    client.put(&path, json!(1)).await?;
    client.put("/v1/txn", json!([{"KV": {"Verb": "set", "Key": key}}, {"KV": {"Verb": "get", "Key": key}}])).await?;
    let session = client.put("/v1/session/create", json!({"TTL": "60s", "LockDelay": "0s", "NodeChecks": []})).await?;
    let session = text(&session["ID"]);
    let lock = format!("/v1/lock/{key}?session={session}&wait=100ms");
    match client.send(Method::PUT, &lock, "", TIMEOUT).await {
        // A recovery delays all locks (G1.9).
        Reply::Response { status: 200 | 423, .. } => {}
        reply => return Err(format!("PUT {lock} at {} is answered {reply}", client.http.server())),
    }
    client.put(&format!("/v1/session/renew/{session}"), Value::Null).await?;
    client.put(&format!("/v1/session/destroy/{session}"), Value::Null).await?;
    client.get::<Value>(&format!("{path}?consistent")).await?;
    delete(&mut client, &path).await
}

pub async fn services(Tenant { mut client, name, .. }: Tenant) -> Result<(), String> {
    let instance = json!({"Node": name, "Address": "10.9.9.7", "Service": {"Service": name}});
    client.put("/v1/catalog/register", instance).await?;
    client.put("/v1/agent/service/register", json!({"Name": name})).await?;
    client.get::<Value>(&format!("/v1/health/service/{name}")).await?;
    client.put(&format!("/v1/agent/service/deregister/{name}"), Value::Null).await?;
    client.put("/v1/catalog/deregister", json!({"Node": name})).await.map(drop)
}

/// A blocking query waits for a push. In a run with small portions, the push is uploaded in parts.
pub async fn folder(tenant: Tenant) -> Result<(), String> {
    let mut watcher = tenant.connect().client;
    let Tenant { mut client, name, .. } = tenant;
    let path = format!("/v1/kv/{name}/0");
    client.put(&path, Value::Null).await?;
    let index = client.get::<Value>(&path).await?[0]["ModifyIndex"].take();
    let query = format!("{path}?index={index}&wait=2s");
    let rows = [0, 1, 2].map(|key| json!({"Key": format!("{name}/{key}"), "Value": STANDARD.encode([b'x'; 600])}));
    let content = format!("/v1/folder/content/{name}/");
    try_join(watcher.get::<Value>(&query), client.put(&content, json!({"Set": rows}))).await.map(drop)
}

pub async fn etcd(Tenant { mut client, name, .. }: Tenant) -> Result<(), String> {
    let server = SocketAddr::new(client.http.server().ip(), ETCD);
    client.http.switch_to(server);
    let key = STANDARD.encode(name);
    let lease = post(&mut client, "/v3/lease/grant", json!({"TTL": 60})).await?["ID"].take();
    for (path, request) in [
        ("/v3/kv/put", json!({"key": key, "lease": lease})),
        ("/v3/kv/range", json!({"key": key})),
        ("/v3/lease/keepalive", json!({"ID": lease})),
        ("/v3/kv/txn", json!({"success": [{"request_delete_range": {"key": key}}]})),
        ("/v3/lease/revoke", json!({"ID": lease})),
    ] {
        // The error of a stream comes with status 200.
        if let Some(error) = post(&mut client, path, request).await?.get("error") {
            return Err(format!("POST {path} at {server} is answered {error}"));
        }
    }
    Ok(())
}

pub async fn zookeeper(Tenant { client, name, .. }: Tenant) -> Result<(), String> {
    type Fields<'a> = &'a (dyn Fn(&mut JuteWriter) -> &mut JuteWriter + Sync);

    let world = &client.world;
    let server = SocketAddr::new(client.http.server().ip(), ZOOKEEPER);
    let failure = |request: &str, error: io::Error| format!("ZooKeeper's {request} at {server} fails: {error}");
    let hello = ConnectHandshake { timeout: 20_000, password: vec![0; 16], ..ConnectHandshake::default() };
    let connecting = async { ZooKeeperClient::connect(world.net.connect(server).await?, 0, &hello).await };
    let connected = world.timeout(TIMEOUT, connecting).await.unwrap_or_else(timed_out);
    let (mut connection, _) = connected.map_err(|error| failure("handshake", error))?;

    let path = format!("/{name}");
    let digest = format!("quorate:{}", client.http.token);
    let requests: [(&str, i32, Fields); 6] = [
        ("auth", opcode::AUTH, &|out| out.int(0).bytes("digest").bytes(&digest)),
        ("create", opcode::CREATE, &|out| out.bytes(&path).data(None).acl(&ZnodeAcl::default()).int(0)),
        ("getData", opcode::GET_DATA, &|out| out.bytes(&path).flag(true)),
        ("setData", opcode::SET_DATA, &|out| out.bytes(&path).data(None).int(-1)),
        ("delete", opcode::DELETE, &|out| out.bytes(&path).int(-1)),
        ("closeSession", opcode::CLOSE_SESSION, &|out| out),
    ];
    let mut xid = 0;
    for (request, code, fields) in requests {
        if code != opcode::AUTH || client.shared.setup.access {
            xid += 1;
            connection.queue(xid, code, fields);
            let response = world.timeout(TIMEOUT, exchange(&mut connection)).await.unwrap_or_else(timed_out);
            response.map_err(|error| failure(request, error))?;
        }
    }
    Ok(())
}

/// Sends the queued request, and skips the events before its response.
async fn exchange(connection: &mut ZooKeeperClient) -> io::Result<()> {
    connection.flush().await?;
    loop {
        match connection.receive().await? {
            reply if reply.xid == EVENT => {}
            reply if reply.error == 0 => return Ok(()),
            reply => return Err(io::Error::other(format!("error {}", reply.error))),
        }
    }
}

fn timed_out<T>() -> io::Result<T> {
    Err(io::ErrorKind::TimedOut.into())
}
