//! The guide on the front page of this crate, as a program. It writes the keys `guide/…`, and registers the service
//! `web` for a moment: `cargo run -p quorate-client --example guide -- 127.0.0.1:8500 [TOKEN]`.

use std::time::Duration;

use quorate_client::catalog::Filter;
use quorate_client::error::Result;
use quorate_client::health::Status;
use quorate_client::http::Http;
use quorate_client::kv::{PutOptions, ReadOptions, When};
use quorate_client::lock::Lock;
use quorate_client::services::{CheckDefinition, ServiceDefinition};
use quorate_client::world::real;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let mut args = std::env::args().skip(1);
    run(&args.next().unwrap_or("127.0.0.1:8500".into()), args.next().as_deref()).await
}

pub async fn run(address: &str, token: Option<&str>) -> Result<()> {
    let client = Http::new(real::world(), address.parse()?, token)?;
    println!("the leader is {:?}", client.leader().await?);
    keys(&client).await?;
    lock(&client).await?;
    discovery(&client).await?;
    errors(&client).await
}

async fn keys(client: &Http) -> Result<()> {
    client.kv_put("guide/color", "red".into(), &PutOptions::default()).await?;
    let pair = client.kv_get("guide/color", &ReadOptions::default()).await?.data.expect("it was written");
    assert_eq!(pair.value, "red");

    // Compare-and-set: only the first of these writes finds the key unchanged.
    let unchanged = PutOptions { when: When::Unchanged(pair.modify_index), ..PutOptions::default() };
    assert!(client.kv_put("guide/color", "green".into(), &unchanged).await?);
    assert!(!client.kv_put("guide/color", "blue".into(), &unchanged).await?);
    Ok(())
}

async fn lock(client: &Http) -> Result<()> {
    if let Some(guard) = Lock::new(client, "guide/lock").acquire(Some(Duration::from_secs(60))).await? {
        // quorate refuses this write if the lock is lost before it arrives. Consul has no such fence.
        let fenced = PutOptions { under: guard.under(), ..PutOptions::default() };
        let written = client.kv_put("guide/report", "done".into(), &fenced).await;
        guard.release().await?;
        written?;
    }
    Ok(())
}

async fn discovery(client: &Http) -> Result<()> {
    let check = CheckDefinition { id: "web-alive".into(), ttl: Duration::from_secs(90).into(), ..Default::default() };
    let web = ServiceDefinition { name: "web".into(), port: 8080, check: Some(check), ..Default::default() };
    client.register_service(&web).await?;
    // Repeat this well within the TTL, for as long as the service works.
    client.update_ttl("web-alive", Status::Passing, "ready").await?;

    let mut options = ReadOptions::default();
    let instances = loop {
        let answer = client.passing_instances("web", &Filter::default(), &options).await?;
        if !answer.data.is_empty() {
            break answer.data;
        }
        // With this index, the next read waits for a change.
        options.index = answer.index;
    };
    assert_eq!(instances[0].service.port, 8080);
    client.deregister_service("web").await?;
    Ok(())
}

async fn errors(client: &Http) -> Result<()> {
    let nameless = ServiceDefinition::default();
    let advice = match client.register_service(&nameless).await {
        Ok(()) => "go on",
        Err(error) if error.is_permission_denied() => "get a token with more rights",
        Err(error) if error.http_status() == Some(400) => "correct the request",
        Err(error) if error.may_pass() => "try again soon",
        Err(error) => return Err(error),
    };
    assert_eq!(advice, "correct the request");
    Ok(())
}
