//! Finds the nodes to join with a command (`exec=`), and recognizes a Consul at an address.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::limits;
use crate::world::real::shell::shell_command;
use crate::world::{Given, World};

/// After a failed join, the timeout of the probe that detects whether the other node runs Consul.
const CONSUL_PROBE: Duration = Duration::from_millis(500);

/// The words that a command prints on its standard output. Errors do not repeat the command, which may have secrets.
pub(super) async fn run(world: &World, command: &str) -> Result<Vec<String>, String> {
    let printed = async {
        let mut program =
            world.spawn.program(&shell_command(&format!("exec 2>/dev/null; {command}")), &Given::default()).await?;
        let mut bytes = Vec::new();
        (&mut program).take(limits::JOIN_COMMAND_OUTPUT).read_to_end(&mut bytes).await?;
        let text =
            quorate_base::text::decode(&bytes).map_err(|reason| io::Error::other(format!("its output {reason}")))?;
        Ok::<_, io::Error>((program.end().await?, text))
    };
    let reason = match world.timeout(limits::JOIN_COMMAND_TIME, printed).await {
        Some(Ok((Some(0), text))) if !text.trim().is_empty() => {
            return Ok(text.split_whitespace().map(String::from).collect());
        }
        Some(Ok((Some(0), _))) => "prints no address".into(),
        Some(Ok((code, _))) => format!("fails with exit code {}: run it to see why", code.unwrap_or(-1)),
        Some(Err(error)) => format!("cannot run: {error}"),
        None => format!("does not end within {:?}", limits::JOIN_COMMAND_TIME),
    };
    Err(format!("the command after exec= {reason}"))
}

pub(super) const IS_CONSUL: &str = "a Consul agent runs there, and the two cannot form a cluster. Replace all agents, and restore a \
    snapshot of Consul: docs/guides/migrating.md has the steps";

/// Whether a Consul agent gossips at this address. Consul responds to an encrypted message that it cannot read with an
/// error (type 13), which may be compressed (9) or encrypted (10).
pub(super) async fn is_consul(world: &World, address: SocketAddr) -> bool {
    let first_byte = async {
        let mut stream = world.net.connect(address).await?;
        // The type of an encrypted message, a length of 1 in four bytes, and that one byte.
        stream.write_all(&[10, 0, 0, 0, 1, 0]).await?;
        stream.read_u8().await
    };
    matches!(world.timeout(CONSUL_PROBE, first_byte).await, Some(Ok(9 | 10 | 13)))
}
