//! Which fault points a seed turns on, and when. Each is a fault of the plan, so it excuses what other faults excuse,
//! and `minimize` can leave it out.

use std::time::Duration;

use quorate::world::FaultPoint;

use super::Scene;
use crate::nemesis::{Fault, Planned};
use crate::rng::Rng;
use crate::world::entropy::Limits;

/// The name of the feature.
pub const FEATURE: &str = "fault-points";
/// By then most clusters are founded.
const EARLIEST: Duration = Duration::from_secs(2);

/// Turns on two to five of the points that the nodes of this scene can pass.
pub(super) fn plan(scene: &mut Scene) {
    // Each point draws for itself, so a new one changes few seeds.
    let stream = |point: FaultPoint| Rng::named(scene.seed, &format!("point/{point:?}"));
    let mut points = Vec::from_iter(FaultPoint::ALL.iter().copied().filter(|point| can_pass(scene, *point)));
    points.sort_by_cached_key(|point| stream(*point).u64());
    points.truncate(Rng::named(scene.seed, "points").between(2, 5) as usize);
    for point in points {
        let mut rng = Rng::new(stream(point).u64());
        let at = EARLIEST + rng.within(scene.span / 3);
        let until = at + Duration::from_millis(rng.between(5_000, 20_000));
        scene.draw.plan.push(Planned { at, until, fault: Fault::at_point(point, rng.between(150, 700)) });
    }
}

fn can_pass(scene: &Scene, point: FaultPoint) -> bool {
    match point {
        FaultPoint::ForwardedResponse
        | FaultPoint::CacheRefresh
        | FaultPoint::SharedQuery
        | FaultPoint::Subscription
        | FaultPoint::ViewPoll
        | FaultPoint::TokenResolution
        | FaultPoint::DnsResponse => scene.agents > 0,
        FaultPoint::SnapshotInstall | FaultPoint::SnapshotResult => scene.servers() > 1,
        FaultPoint::ReplicaBatch | FaultPoint::ReplicaResult => scene.setup.federated,
        FaultPoint::EtcdLockWait => scene.setup.etcd,
        FaultPoint::ZooKeeperWatchWait => scene.setup.zookeeper,
        FaultPoint::PushPart | FaultPoint::HeavyEntry => scene.limits == Limits::Tiny,
        _ => true,
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::nemesis::Kind;
    use crate::scene::Options;

    #[test]
    fn a_sweep_turns_on_every_point_and_none_outlasts_the_faults() {
        let mut drawn = BTreeSet::new();
        for scene in (1..=1_000).map(|seed| Scene::draw(seed, &Options::of_everything())) {
            for Planned { until, fault, .. } in scene.draw.plan.iter().filter(|one| one.fault.kind == Kind::Point) {
                assert!(*until <= scene.span && fault.kind.lasts(), "seed {}: {fault}", scene.seed);
                drawn.insert(fault.point().0);
            }
        }
        assert_eq!(Vec::from_iter(drawn), FaultPoint::ALL);
    }
}
