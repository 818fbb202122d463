//! The check: writes rising numbers to keys, continues after errors, and reads every key at the end.
//!
//! Only one client writes to a key, and it sends the next number after the last response. So the key must contain the
//! last acknowledged number. If there is no response, the write may be applied now, later or never. Then the client
//! uses a new key, and the old key may contain either number. The whole value is compared, to find damaged values as
//! well.

use std::collections::BTreeMap;
use std::io::Write;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::bail;
use indicatif::ProgressBar;

use super::load::{ReconnectingConnection, refusal};
use super::{BenchPlan, StopCondition, show};
use crate::limits;
use crate::world::Instant;

/// How long `bench -check` tries to read a key. A restarted cluster must elect a leader first.
const BENCH_VERIFY: Duration = Duration::from_secs(60);

/// Twenty digits and a space.
pub const LEAST_VALUE: usize = 21;

pub struct DurabilityVerdict {
    /// The number of acknowledged writes.
    pub acknowledged: u64,
    /// The number of writes with an unknown outcome.
    pub unknown: u64,
    /// The number of keys that were read at the end.
    pub keys: u64,
    /// A message for each key with a wrong value.
    pub lost: Vec<String>,
}

/// The numbers that a key may contain. 0 means that the key does not exist.
struct ExpectedValue {
    path: String,
    acknowledged: u64,
    unknown: Option<u64>,
}

struct DurabilityCheckState {
    plan: BenchPlan,
    acknowledged: AtomicU64,
    begun: AtomicU64,
    deadline: Option<Instant>,
}

pub async fn run(plan: &BenchPlan, bar: &ProgressBar) -> anyhow::Result<DurabilityVerdict> {
    // If nobody listens at the address, it is probably wrong.
    ReconnectingConnection::new(plan).connect().await?;
    let deadline = match plan.until {
        StopCondition::Time(time) => Some(plan.world.clock.now() + time),
        StopCondition::Count(_) => None,
    };
    let shared = Arc::new(DurabilityCheckState {
        plan: plan.clone(),
        acknowledged: AtomicU64::new(0),
        begun: AtomicU64::new(0),
        deadline,
    });
    let tasks: Vec<_> = (0..plan.clients).map(|n| plan.world.spawn(writer(shared.clone(), n))).collect();
    let written = tokio::select! {
        written = futures_util::future::try_join_all(tasks) => written?,
        never = show(plan, bar, || shared.acknowledged.load(Ordering::Relaxed)) => match never {},
    };
    bar.set_message("reading back");
    let expected: Vec<ExpectedValue> = written.into_iter().flatten().collect();
    let mut verdict = DurabilityVerdict {
        acknowledged: shared.acknowledged.load(Ordering::Relaxed),
        unknown: expected.iter().filter(|e| e.unknown.is_some()).count() as u64,
        keys: expected.len() as u64,
        lost: Vec::new(),
    };
    let mut link = ReconnectingConnection::new(plan);
    for key in &expected {
        let actual = read_back(plan, &mut link, key).await?;
        verdict.lost.extend(evaluate(key, actual.as_deref(), plan.value_size));
    }
    Ok(verdict)
}

impl DurabilityCheckState {
    fn goes_on(&self) -> bool {
        match (self.deadline, self.plan.until) {
            (Some(deadline), _) => self.plan.world.clock.now() < deadline,
            (None, StopCondition::Count(count)) => self.begun.fetch_add(1, Ordering::Relaxed) < count,
            (None, StopCondition::Time(_)) => false,
        }
    }
}

/// A client writes the next number to each of its keys, again and again.
async fn writer(shared: Arc<DurabilityCheckState>, number: usize) -> Vec<ExpectedValue> {
    let plan = &shared.plan;
    let slots = (plan.keys / plan.clients as u64).max(1);
    let mut link = ReconnectingConnection::new(plan);
    let mut current: BTreeMap<u64, ExpectedValue> = BTreeMap::new();
    let mut retired = Vec::new();
    let mut value = Vec::new();
    for sequence in 1.. {
        if !shared.goes_on() {
            break;
        }
        let slot = sequence % slots;
        // If this fails, the number was not sent.
        if link.connect().await.is_err() {
            plan.world.sleep(limits::BENCH_RECONNECT).await;
            continue;
        }
        let key = current.entry(slot).or_insert_with(|| {
            // With the number in its name, a new key differs from all older ones.
            let path = format!("{}{number}/{slot}.{sequence}", plan.path);
            ExpectedValue { path, acknowledged: 0, unknown: None }
        });
        set_value(&mut value, sequence, plan.value_size);
        match link.exchange("PUT", &key.path, &value).await {
            Ok(reply) if reply.status == 200 && reply.body.trim_ascii() == b"true" => {
                key.acknowledged = sequence;
                shared.acknowledged.fetch_add(1, Ordering::Relaxed);
            }
            Ok(_) | Err(_) => {
                key.unknown = Some(sequence);
                retired.extend(current.remove(&slot));
                plan.world.sleep(limits::BENCH_RECONNECT).await;
            }
        }
    }
    retired.extend(current.into_values());
    retired
}

fn set_value(value: &mut Vec<u8>, sequence: u64, size: usize) {
    value.clear();
    // Writing to a Vec cannot fail.
    let _ = write!(value, "{sequence:020} ");
    value.resize(size, b'x');
}

/// Reads a key linearizably. Tries again while there is no leader.
async fn read_back(
    plan: &BenchPlan,
    link: &mut ReconnectingConnection,
    key: &ExpectedValue,
) -> anyhow::Result<Option<Vec<u8>>> {
    let path = format!("{}?raw&consistent", key.path);
    let deadline = plan.world.clock.now() + BENCH_VERIFY;
    loop {
        let reason = match link.exchange("GET", &path, b"").await {
            Ok(reply) if reply.status == 200 => return Ok(Some(reply.body.to_vec())),
            Ok(reply) if reply.status == 404 => return Ok(None),
            Ok(reply) => refusal(&reply),
            Err(kind) => kind,
        };
        if plan.world.clock.now() > deadline {
            bail!("cannot read back what was written, so nothing is known: {} {reason}", plan.address);
        }
        plan.world.sleep(limits::BENCH_RECONNECT).await;
    }
}

/// The message for a key with a wrong value.
fn evaluate(key: &ExpectedValue, actual: Option<&[u8]>, size: usize) -> Option<String> {
    let mut allowed = vec![key.acknowledged];
    allowed.extend(key.unknown);
    let fine = allowed.iter().any(|&sequence| match (sequence, actual) {
        (0, None) => true,
        (0, Some(_)) | (_, None) => false,
        (sequence, Some(actual)) => {
            let mut value = Vec::new();
            set_value(&mut value, sequence, size);
            value == actual
        }
    });
    if fine {
        return None;
    }
    let actual = actual.map_or("nothing".into(), |bytes| {
        let number = String::from_utf8_lossy(&bytes[..bytes.len().min(20)]).into_owned();
        number.parse::<u64>().map_or_else(|_| "something else".into(), |number| number.to_string())
    });
    let unknown = key.unknown.map(|number| format!(" or {number}, whose outcome is unknown,")).unwrap_or_default();
    Some(format!("{}: acknowledged {}{unknown} but found {actual}", key.path, key.acknowledged))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn value(sequence: u64) -> Vec<u8> {
        let mut value = Vec::new();
        set_value(&mut value, sequence, 32);
        value
    }

    #[test]
    fn only_the_acknowledged_and_the_unknown_number_are_right() {
        let key = |acknowledged, unknown| ExpectedValue { path: "k".into(), acknowledged, unknown };
        let fine = |key: &ExpectedValue, actual: Option<Vec<u8>>| evaluate(key, actual.as_deref(), 32).is_none();
        assert!(fine(&key(5, None), Some(value(5))));
        assert!(!fine(&key(5, None), Some(value(4))));
        assert!(!fine(&key(5, None), Some(value(6))));
        assert!(!fine(&key(5, None), None));
        assert!(fine(&key(5, Some(6)), Some(value(5))));
        assert!(fine(&key(5, Some(6)), Some(value(6))));
        assert!(!fine(&key(5, Some(6)), Some(value(4))));
        assert!(fine(&key(0, Some(1)), None));
        assert!(fine(&key(0, Some(1)), Some(value(1))));
        assert!(!fine(&key(5, None), Some(value(5)[..31].to_vec())));
    }

    #[test]
    fn a_loss_is_told_with_its_key() {
        let key = ExpectedValue { path: "/v1/kv/a".into(), acknowledged: 5, unknown: Some(6) };
        let sentence = evaluate(&key, Some(&value(4)), 32).unwrap();
        assert_eq!(sentence, "/v1/kv/a: acknowledged 5 or 6, whose outcome is unknown, but found 4");
    }
}
