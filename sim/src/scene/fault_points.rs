//! Which fault points a seed turns on, and when. Each is a fault of the plan, so it excuses what other faults excuse,
//! and `minimize` can leave it out.
//!
//! Each point is on at all nodes for 5 to 20 s, and injects a fault into 15 to 70 % of the step's executions. Every
//! second activation injects only stalls, which end when the point is turned off.

use std::time::Duration;

use quorate::world::FaultPoint;
use quorate_model::RouteFocus;

use super::{Scene, model};
use crate::nemesis::{Fault, PlannedFault};
use crate::rng::Rng;
use crate::workload::generated::GeneratedWorkload;
use crate::world::entropy::Limits;

/// The name of the feature.
pub const FEATURE: &str = "fault-points";
/// By then most clusters are bootstrapped.
const EARLIEST: Duration = Duration::from_secs(2);

/// Turns on two to four of the common points that this scene passes, and about half of the rare ones.
pub(super) fn plan(scene: &mut Scene) {
    let focus = scene.find::<GeneratedWorkload>().and_then(|generated| generated.focus);
    let with_reach = |wanted: Reach| {
        Vec::from_iter(FaultPoint::ALL.iter().copied().filter(|point| reach(scene, focus, *point) == wanted))
    };
    // Each point draws for itself, so a new one changes few seeds.
    let stream = |point: FaultPoint| Rng::named(scene.seed, &format!("point/{point:?}"));
    let mut points = with_reach(Reach::Common);
    points.sort_by_cached_key(|point| stream(*point).u64());
    points.truncate(Rng::named(scene.seed, "points").between(2, 4) as usize);
    points.extend(with_reach(Reach::Rare).into_iter().filter(|point| stream(*point).chance(500)));
    for point in points {
        let mut rng = Rng::new(stream(point).u64());
        let at = EARLIEST + rng.within(scene.span / 3);
        let until = at + Duration::from_millis(rng.between(5_000, 20_000));
        scene.draw.plan.push(PlannedFault { at, until, fault: Fault::at_point(point, rng.between(150, 700)) });
    }
}

/// Whether the nodes and the clients of a scene pass a point.
#[derive(PartialEq, Eq)]
enum Reach {
    Never,
    /// As in many other scenes.
    Common,
    /// As in few other scenes.
    Rare,
}

fn reach(scene: &Scene, focus: Option<RouteFocus>, point: FaultPoint) -> Reach {
    let plays = |name| scene.workloads.iter().any(|workload| workload.about().name == name);
    let common = |is_passed| if is_passed { Reach::Common } else { Reach::Never };
    let rare = |is_passed| if is_passed { Reach::Rare } else { Reach::Never };
    let has_agents = scene.agents > 0;
    match point {
        FaultPoint::ForwardedResponse | FaultPoint::CacheRefresh | FaultPoint::SharedQuery => common(has_agents),
        FaultPoint::TokenResolution => common(has_agents && scene.setup.access),
        FaultPoint::DnsResponse => common(has_agents && scene.setup.names.is_some()),
        FaultPoint::SnapshotInstall | FaultPoint::SnapshotResult => common(scene.servers() > 1),
        FaultPoint::ZooKeeperWatchWait => common(scene.setup.zookeeper),
        FaultPoint::ViewPoll => rare(focus == Some(RouteFocus::Discovery) || (has_agents && plays("freshness"))),
        FaultPoint::Subscription | FaultPoint::SharedList => rare(focus == Some(RouteFocus::Discovery)),
        FaultPoint::SyncWrite | FaultPoint::SyncResult | FaultPoint::SyncComparison => rare(plays("services")),
        FaultPoint::ReplicaBatch | FaultPoint::ReplicaResult => rare(scene.setup.federated),
        FaultPoint::StreamWait => rare(plays("readers")),
        FaultPoint::EtcdLockWait => rare(plays("etcd-locks")),
        FaultPoint::LeafCertificate => rare(plays("mesh")),
        FaultPoint::PushPart => rare(scene.limits == Limits::Tiny),
        FaultPoint::HeavyEntry => rare(scene.limits == Limits::Tiny || plays("witnesses")),
        // Scripted clients do not expect all of its refusals.
        FaultPoint::Budget => rare(scene.scenario.is_some_and(|scenario| scenario.name == model::UNDER_FAULTS)),
        _ => Reach::Common,
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::nemesis::FaultKind;
    use crate::scene::SceneOptions;

    #[test]
    fn a_sweep_turns_on_every_point_and_none_outlasts_the_faults() {
        let mut drawn = BTreeSet::new();
        for scene in (1..=1_000).map(|seed| Scene::draw(seed, &SceneOptions::of_everything())) {
            for PlannedFault { until, fault, .. } in
                scene.draw.plan.iter().filter(|one| one.fault.kind == FaultKind::Point)
            {
                assert!(*until <= scene.span && fault.kind.lasts(), "seed {}: {fault}", scene.seed);
                drawn.insert(fault.point().0);
            }
        }
        assert_eq!(Vec::from_iter(drawn), FaultPoint::ALL);
    }
}
