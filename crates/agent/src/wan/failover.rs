//! Where a prepared query looks if its own datacenter has no instance. HTTP and DNS share the order.

use super::Wan;
use crate::api::query::Failover;
use crate::forward::Forwarder;

impl Wan {
    /// The datacenters to ask, one after the other. Unknown names are left out, as in Consul.
    pub fn failover(&self, failover: &Failover) -> Vec<(String, Forwarder)> {
        let nearest = self.datacenters().into_iter().map(|datacenter| datacenter.name).collect();
        order(failover, nearest).into_iter().filter_map(|name| Some((name.clone(), self.known_link(&name)?))).collect()
    }
}

/// The datacenters to ask: the `nearest_n` nearest, and then those that the query names, each once. `nearest` has all
/// other datacenters, the nearest first.
fn order(failover: &Failover, mut nearest: Vec<String>) -> Vec<String> {
    let targets = failover.targets.iter().flatten().filter(|target| target.peer.is_empty());
    let named = failover.datacenters.iter().flatten().chain(targets.map(|target| &target.datacenter));
    // `nearest` keeps its first `nearest_n` names, and becomes the result.
    let mut others = nearest.split_off(usize::try_from(failover.nearest_n).unwrap_or(0).min(nearest.len()));
    for name in named {
        let position = others.iter().position(|other| other.eq_ignore_ascii_case(name));
        nearest.extend(position.map(|position| others.remove(position)));
    }
    nearest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_nearest_come_first_and_each_datacenter_comes_once() {
        let names = |text: &str| text.split_whitespace().map(String::from).collect::<Vec<_>>();
        for (nearest_n, named, expected) in
            [(0, "", ""), (1, "", "b"), (9, "d", "b c d"), (1, "D nowhere b c d", "b d c"), (0, "c b", "c b")]
        {
            let failover = Failover { nearest_n, datacenters: Some(names(named)), targets: None };
            assert_eq!(order(&failover, names("b c d")), names(expected), "{nearest_n} {named}");
        }
    }
}
