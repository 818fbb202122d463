//! Asks systemd whether a service of the operating system runs.

use std::time::Duration;

use super::tail::OutputTail;
use super::{ProbeResult, critical, late, reason};
use crate::limits;
use crate::state::catalog::CheckStatus;
use crate::world::{Given, World};

/// The most bytes of a response, which is a word or an error message.
const RESPONSE_BYTES: usize = 1024;

/// Asks systemd. A service that is starting is critical too, because a service that fails again and again is in this
/// state most of the time.
pub async fn run_probe(world: &World, name: &str, timeout: Duration) -> ProbeResult {
    let what = format!("OS service {name}");
    let words = ["systemctl", "is-active", "--", name].map(str::to_owned);
    let mut said = OutputTail::new(RESPONSE_BYTES);
    let exchange = async {
        let mut program = world.spawn.program(&words, &Given::default()).await?;
        said.read(&mut program, limits::COMMAND_PRINTS).await?;
        program.end().await
    };
    match world.timeout(timeout, exchange).await {
        Some(Ok(code)) => {
            let status = if code == Some(0) { CheckStatus::Passing } else { CheckStatus::Critical };
            ProbeResult { status, output: format!("{what}: {}", said.text().trim()) }
        }
        Some(Err(error)) => critical(format!("{what}: cannot ask systemd: {}", reason(&error))),
        None => critical(format!("{what}: {}", late(timeout))),
    }
}
