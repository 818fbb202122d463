//! Embeds a server in a program, talks to it with the client, and stops it: `cargo run --example embed`.

use quorate::client::address::Address;
use quorate::client::http::Http;
use quorate::client::kv::{PutOptions, ReadOptions};
use quorate::config::{Config, Flags};
use quorate::error::{Error, Result};
use quorate::node;
use quorate::world::{World, real};

fn main() -> Result<()> {
    real::block_on(embed).map_err(|e| Error::io("no event queue", &e))?
}

async fn embed(world: World) -> Result<()> {
    // `dev` is one server with its data in memory. The port 0 is any free one, and -1 is none.
    let ports = "ports { http = 0, server = -1, serf_lan = -1, dns = -1 }";
    let flags = Flags { dev: true, hcl: vec![ports.into()], ..Flags::default() };
    let config = Config::load(&world, &flags).await?;
    let mut server = node::start(world.clone(), config).await?;

    let client = Http::new(world, Address::of(&server.http_addrs()[0]), None)?;
    let outcome = tokio::select! {
        outcome = work(&client) => outcome,
        failure = server.stopped() => Err(failure),
    };
    server.shutdown().await;
    assert!(client.leader().await.is_err(), "the server has stopped");
    outcome
}

async fn work(client: &Http) -> Result<()> {
    client.kv_put("greeting", "hello".into(), &PutOptions::default()).await?;
    let pair = client.kv_get("greeting", &ReadOptions::default()).await?.data.expect("it was written");
    assert_eq!(pair.value, "hello");
    println!("the server at {} has {} = {:?}", client.address(), pair.key, pair.value);
    Ok(())
}
