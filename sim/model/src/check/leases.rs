//! Checks the leader's decision that a lease has run out, by one rule for all three protocols (G1, G4, E4, Z3).
//!
//! - A lease expires no earlier than its whole time after its grant, each acknowledged renewal, and the last election.
//! - Only the term that has decided an expiry applies it.
//! - Without a fault, a lease expires soon after that time. A refused renewal does not extend it.
//! - The same holds for the lease of a revoked hold: the end of its session neither shortens nor restarts it.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use super::{Checker, DRIFT, SLACK, WAKE_UP};
use crate::history::{RecordedExchange, Renewal, RenewalTarget};
use crate::log::{Event, Lease};
use crate::model::ModelMoment;
use crate::request::number;
use crate::violation::Violation;

/// One lease from its grant to its end. etcd's clients can use an id for several.
struct Tenure {
    lease: Lease,
    /// How long it lives after a renewal. Zero if it needs none.
    life: Duration,
    /// The moments at which it exists.
    moments: Range<usize>,
}

impl Lease {
    fn protocol(&self) -> &'static str {
        match self {
            Lease::Consul(_) => "Consul",
            Lease::Etcd(_) => "etcd",
            Lease::ZooKeeper(_) => "ZooKeeper",
        }
    }

    fn guarantee(&self, of_consul: &'static str) -> &'static str {
        match self {
            Lease::Consul(_) => of_consul,
            Lease::Etcd(_) => "E4",
            Lease::ZooKeeper(_) => "Z3",
        }
    }
}

impl Checker<'_> {
    pub(super) fn check_leases(&mut self) {
        let mut renewals: BTreeMap<Lease, Vec<Renewal>> = BTreeMap::new();
        let over_http = self.record.exchanges.iter().filter_map(|exchange| self.renewal(exchange));
        for renewal in over_http.chain(self.record.renewals.iter().cloned()) {
            renewals.entry(renewal.lease.clone()).or_default().push(renewal);
        }
        let tenures = self.tenures(&renewals);
        for (index, tenure) in tenures.iter().enumerate() {
            let renewals = renewals.get(&tenure.lease).map_or(&[][..], Vec::as_slice);
            if let Err(violation) = self.check_not_late(tenure, renewals) {
                self.verdict.violations.push(violation);
            }
            if !self.has_expired(tenure) {
                continue;
            }
            // A renewal that overlaps another tenure can belong to that one.
            let previous = tenures[..index].iter().rfind(|other| other.lease == tenure.lease);
            let next = tenures[index + 1..].iter().find(|other| other.lease == tenure.lease);
            let of_lease = renewals.iter().filter(|renewal| {
                previous.is_none_or(|other| self.time_of(other.moments.end) + SLACK < renewal.time.start)
                    && next.is_none_or(|other| renewal.time.end + SLACK < self.time_of(other.moments.start))
            });
            if let Err(violation) = self.check_not_early(tenure, of_lease) {
                self.report(self.time_of(tenure.moments.end), violation);
            }
            let is_revoked = self.moments[tenure.moments.end - 1].model.is_revoked(&tenure.lease);
            self.verdict.count(match is_revoked {
                true => "expiry of a revoked hold".into(),
                false => format!("expiry in {}", tenure.lease.protocol()),
            });
        }
    }

    /// The creation of a session renews it, too.
    fn renewal(&self, exchange: &RecordedExchange) -> Option<Renewal> {
        let request = &exchange.request;
        let lease = match request.route {
            "/v1/session/create" => Lease::Consul(self.executed.get(request.tag.as_deref()?)?.first()?.id.clone()),
            "/v1/session/renew/{*id}" => Lease::Consul(request.name.clone()),
            "/v3/lease/keepalive" => Lease::Etcd(number(&request.body["ID"])),
            _ => return None,
        };
        let response =
            exchange.received.as_ref().map(|(_, response)| response).filter(|response| !response.is_failure());
        let outcome =
            response.map_or(RenewalTarget::Unknown, |response| match number(&response.body["result"]["TTL"]) {
                0 if request.is_etcd() || response.status != 200 => RenewalTarget::Refused,
                0 => RenewalTarget::Granted(response.lease.unwrap_or_default().div_f64(1.0 - DRIFT)),
                ttl => RenewalTarget::Granted(Duration::from_secs(ttl)),
            });
        let time = exchange.sent.at..exchange.ended.unwrap_or(self.record.end);
        Some(Renewal { lease, request: request.to_string(), time, outcome })
    }

    /// In the order of their grants. The timeout of a ZooKeeper session is the one that its client was told.
    fn tenures(&self, renewals: &BTreeMap<Lease, Vec<Renewal>>) -> Vec<Tenure> {
        let with_timeout = |id: &i64| {
            let lease = Lease::ZooKeeper(*id);
            let timeout = renewals.get(&lease)?.iter().find_map(Renewal::granted)?;
            Some((lease, timeout))
        };
        let mut tenures: Vec<Tenure> = Vec::new();
        let mut latest: BTreeMap<Lease, usize> = BTreeMap::new();
        for (position, ModelMoment { model, entry }) in self.moments.iter().enumerate() {
            for (lease, life) in model.leases().chain(entry.zookeeper_sessions.iter().filter_map(with_timeout)) {
                let is_replaced = matches!(entry.event, Event::Restored(_)) && model.is_condemned(&lease);
                match latest.get(&lease).filter(|index| tenures[**index].moments.end == position && !is_replaced) {
                    Some(index) => tenures[*index].moments.end += 1,
                    None => {
                        latest.insert(lease.clone(), tenures.len());
                        tenures.push(Tenure { lease, life, moments: position..position + 1 });
                    }
                }
            }
        }
        tenures
    }

    /// The model has explained all other ends. The ZooKeeper clients that record renewals never close their sessions.
    fn has_expired(&self, tenure: &Tenure) -> bool {
        self.moments.get(tenure.moments.end).is_some_and(|end| match end.entry.event {
            Event::Expired { .. } => true,
            Event::Restored(_) => false,
            _ => matches!(tenure.lease, Lease::ZooKeeper(_)),
        })
    }

    fn check_not_early<'a>(
        &self,
        Tenure { lease, life, moments }: &Tenure,
        renewals: impl Iterator<Item = &'a Renewal>,
    ) -> Result<(), Violation> {
        let grant = &self.moments[moments.start].entry;
        let end = &self.moments[moments.end].entry;
        let violation = |how: &str| Violation::new(lease.guarantee("G1"), format!("{lease} expires {how}"));
        let check = |cause: &str, life: Duration, lived: Duration| {
            if lived + SLACK >= life.mul_f64(1.0 - DRIFT) {
                return Ok(());
            }
            let expected = format!("it lives for {life:.2?} after {cause}");
            Err(violation("too early").with("expected", expected).with("actual", format!("it lives for {lived:.2?}")))
        };
        if life.is_zero() {
            return Err(violation("although it has no TTL"));
        }
        if matches!(end.event, Event::Expired { term, .. } if term != end.term) {
            return Err(violation("by the decision of an earlier leader"));
        }
        for renewal in renewals {
            let Some(promised) = renewal.granted() else { continue };
            check("this renewal", promised.max(*life), end.at.saturating_sub(renewal.time.start))
                .map_err(|violation| violation.with("request", &renewal.request))?;
        }
        // A lease that a restore has condemned can keep its timer.
        if !matches!(grant.event, Event::Restored(_)) {
            check("its grant", *life, end.at.saturating_sub(grant.at))?;
        }
        // A new leader continues the log time of the last entry that it has inherited.
        let inherited = self.moments[moments.clone()].iter().rfind(|moment| moment.entry.term < end.term);
        let led = inherited.map(|last| Duration::from_millis(end.time.saturating_sub(last.entry.time)));
        led.map_or(Ok(()), |led| check("an election", *life, led))
    }

    fn check_not_late(&self, Tenure { lease, life, moments }: &Tenure, renewals: &[Renewal]) -> Result<(), Violation> {
        if life.is_zero() {
            return Ok(());
        }
        let longest = if matches!(lease, Lease::ZooKeeper(_)) { *life * 5 / 4 } else { *life };
        let end = self.time_of(moments.end);
        let entries = self.moments[moments.start..].windows(2).take(moments.len());
        let restarts = entries.filter_map(|pair| match &pair[1].entry {
            entry if entry.term != pair[0].entry.term => Some(pair[0].entry.at..entry.at),
            entry => matches!(entry.event, Event::Restored(_)).then_some(entry.at..entry.at),
        });
        let renewals = renewals.iter().filter(|renewal| renewal.outcome != RenewalTarget::Refused);
        // The times in which the leader can have restarted the timer.
        let mut extensions = Vec::from_iter(renewals.map(|renewal| renewal.time.clone()).chain(restarts));
        extensions.push(end..end);
        extensions.sort_by_key(|time| time.start);
        let mut renewed = self.time_of(moments.start);
        for time in extensions {
            let idle = self.longest_calm(renewed..time.start.min(end));
            if idle > longest.mul_f64(1.0 + DRIFT) + WAKE_UP {
                return Err(Violation::new(lease.guarantee("G4"), format!("{lease} outlives its time"))
                    .with("expected", format!("it expires {longest:.2?} after its last renewal"))
                    .with("actual", format!("it lives for {idle:.2?} without a renewal and without a fault"))
                    .at(renewed + idle));
            }
            renewed = renewed.max(time.end);
        }
        Ok(())
    }
}
