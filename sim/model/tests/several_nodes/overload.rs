//! Servers with more work than they have room or time for.

use std::net::SocketAddr;

use futures_util::future::join_all;

use crate::testbed::{Testbed, ip};
use crate::{Checked, ensure};

pub async fn rejected_connections(t: &Testbed) -> Checked {
    t.found(&["s1"], &["limits { http_max_conns_per_client = 5 }"]).await?;
    let connections = join_all((0..8).map(|_| t.world.net.connect(SocketAddr::new(ip("s1"), 8500)))).await;
    t.sleep(1.0).await;
    drop(connections);
    t.sleep(1.0).await;
    let rejected = t.at("s1").metric(r#"quorate_rejected_connections_total{limit="client",port="http"}"#).await?;
    ensure!(rejected == 3.0, "{rejected} connections count as rejected")
}
