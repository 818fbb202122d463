//! The detector of node 1, with made-up datagrams and times.

use super::*;
use crate::gossip::GossipLan;
use crate::gossip::tests::member_info;
use crate::gossip::{MemberStatus, ReceivedUserEvents};

const RECONNECT: u64 = 100;

fn at(secs: u64) -> Instant {
    Instant(0) + Duration::from_secs(secs)
}

/// It knows nodes 2 and 3.
fn node() -> SwimCore {
    let timing = GossipLan::default();
    let mut core = SwimCore::new(
        swim::new(member_info(1), &timing, 1, ReceivedUserEvents::default()),
        timing,
        Duration::from_secs(RECONNECT),
    );
    hear(&mut core, SwimMember::alive(member_info(3)), 0);
    core
}

/// Node 2 sends a datagram.
fn receive(core: &mut SwimCore, message: Message<MemberInfo>, updates: Vec<SwimMember>, secs: u64) {
    let header = Header { src: member_info(2), src_incarnation: 0, dst: member_info(1), message };
    let datagram = swim::SwimDatagram { header, updates, events: &[] }.encode();
    core.receive(&datagram, at(secs), &mut SwimOutput::default()).unwrap();
    core.note_changes(at(secs));
}

fn hear(core: &mut SwimCore, update: SwimMember, secs: u64) {
    receive(core, Message::Gossip, vec![update], secs);
}

/// Makes the probes that are due, and returns their number.
fn probe(core: &mut SwimCore, responded: bool, secs: u64) -> usize {
    let output = &mut SwimOutput::default();
    let (probes, _) = core.due(at(secs), output);
    for probe in &probes {
        match probe {
            TcpProbe::Fallback(member) | TcpProbe::Final(member) if responded => core.acquit(member),
            TcpProbe::Final(member) => core.convict(member, at(secs), at(secs), output),
            TcpProbe::Incumbent { challenger, .. } => core.decide(challenger.id(), responded, output),
            TcpProbe::Fallback(_) | TcpProbe::Twin(_) | TcpProbe::Caller(_) => {}
        }
        core.probed(probe.id());
    }
    probes.len()
}

fn life(core: &SwimCore, number: u8) -> Option<MemberStatus> {
    swim::members(&core.swim).iter().find(|member| member.id == member_info(number).id).map(|member| member.life)
}

/// Node 3 has failed at second 4.
fn with_failure() -> SwimCore {
    let mut core = node();
    hear(&mut core, SwimMember::down(member_info(3)), 0);
    probe(&mut core, false, 4);
    core
}

#[test]
fn hearsay_fails_only_a_member_that_neither_refutes_nor_answers() {
    for accused in [member_info(3), MemberInfo { generation: 2, ..member_info(3) }] {
        for (refutes, responses) in [(true, false), (false, true), (false, false)] {
            let mut core = node();
            hear(&mut core, SwimMember::down(accused.clone()), 0);
            assert_eq!((probe(&mut core, false, 3), life(&core, 3)), (0, Some(MemberStatus::Alive)));
            if refutes {
                hear(&mut core, SwimMember::new(accused.clone(), 1, State::Alive), 3);
            }
            probe(&mut core, responses, 4);
            assert_eq!(
                life(&core, 3),
                Some(if refutes || responses { MemberStatus::Alive } else { MemberStatus::Failed })
            );
        }
    }
}

#[test]
fn only_a_refutation_revives_a_failed_member() {
    let mut core = with_failure();
    hear(&mut core, SwimMember::alive(member_info(3)), 5);
    assert_eq!(life(&core, 3), Some(MemberStatus::Failed));
    hear(&mut core, SwimMember::new(member_info(3), 1, State::Alive), 6);
    assert_eq!(life(&core, 3), Some(MemberStatus::Alive));
}

#[test]
fn a_node_that_nobody_answers_spreads_no_failure() {
    for connected in [false, true] {
        let (mut core, mut output) = (node(), SwimOutput::default());
        hear(&mut core, SwimMember::down(member_info(3)), 0);
        if connected {
            receive(&mut core, Message::Ack(0), Vec::new(), 1);
        }
        probe(&mut core, false, 4);
        core.swim.gossip(&mut output).unwrap();
        let sent = swim::SwimDatagram::decode(&output.datagrams[0].2).unwrap().updates;
        assert_eq!(sent.contains(&SwimMember::down(member_info(3))), connected);
    }
}

#[test]
fn a_failure_from_before_an_election_is_checked_again() {
    let mut core = with_failure();
    assert!(core.confirm_failure(member_info(3).id, at(4), at(9)));
    for secs in [10, 14] {
        assert!(!core.confirm_failure(member_info(3).id, at(10), at(secs)));
        assert_eq!(probe(&mut core, false, secs), 1);
    }
    assert!(core.confirm_failure(member_info(3).id, at(10), at(14)));
}

#[test]
fn a_probe_from_before_its_revocation_does_not_list_a_host() {
    let mut core = node();
    hear(&mut core, SwimMember::down(member_info(4)), 0);
    assert!(core.challenge(SwimMember::alive(member_info(5))));
    core.revoked.extend([member_info(4).id, member_info(5).id]);
    probe(&mut core, false, 10);
    assert_eq!((life(&core, 4), life(&core, 5)), (None, None));
}

#[test]
fn a_reaped_member_only_comes_back_alive() {
    let mut core = with_failure();
    probe(&mut core, false, RECONNECT + 3);
    assert_eq!(life(&core, 3), Some(MemberStatus::Failed));
    probe(&mut core, false, RECONNECT + 4);
    hear(&mut core, SwimMember::down(member_info(3)), 200);
    assert_eq!((probe(&mut core, false, 210), life(&core, 3)), (0, None));
    hear(&mut core, SwimMember::alive(member_info(3)), 211);
    assert_eq!(life(&core, 3), Some(MemberStatus::Alive));
}

#[test]
fn an_unknown_failed_member_is_probed_and_keeps_its_age() {
    let (mut core, age) = (node(), Duration::from_secs(RECONNECT - 10));
    assert_eq!(core.screen(SwimMember::down(member_info(4)), age, at(0), &mut SwimOutput::default()), None);
    for (secs, listed) in [(3, None), (4, Some(MemberStatus::Failed)), (14, None)] {
        probe(&mut core, false, secs);
        assert_eq!(life(&core, 4), listed, "at {secs}");
    }
}

#[test]
fn an_id_moves_only_if_its_old_address_is_silent() {
    for gone in [LeaveStatus::No, LeaveStatus::Left] {
        for responses in [true, false] {
            let (mut core, other) =
                (node(), MemberInfo { id: member_info(3).id, generation: 2, gone, ..member_info(4) });
            hear(&mut core, SwimMember::alive(other.clone()), 0);
            assert_eq!(probe(&mut core, responses, 0), 1);
            hear(&mut core, SwimMember::alive(other.clone()), 1);
            assert_eq!(probe(&mut core, false, 1), 0);
            assert_eq!(*core.held(other.id).unwrap().id(), if responses { member_info(3) } else { other });
        }
    }
}
