//! The commands of scripts for campaigns, and for the runs of jobs.
//!
//! ```text
//! campaign KEY SESSION [VALUE] [size=N] [instance=NODE/ID/SERVICE] [wait=SECONDS]     without a wait, a candidate
//! resign KEY SESSION
//! record KEY FENCE began=N [node-size=N]       forget KEY FENCE
//! candidacy SESSION      leader SERVICE      runs [PREFIX]       reads
//! ```

use super::*;
use crate::state::campaign::{Campaign, CampaignInstance, CampaignTerms};

pub const WRITES: [&str; 4] = ["campaign", "resign", "record", "forget"];

pub fn change(name: &str, args: Args<'_, '_>) -> Parsed<Command> {
    let (lock, second) = (Key::from(&*next(args)?), next(args)?);
    Ok(match name {
        "campaign" => {
            let instance = match &list(args, "instance")[..] {
                [] => None,
                [node, id, service] => {
                    Some(CampaignInstance { node: node.clone(), id: id.clone(), service: service.clone() })
                }
                _ => return Err("an instance is NODE/ID/SERVICE".into()),
            };
            let filler = args.parse_key("size")?.map(|size| "x".repeat(size));
            let value = filler.or(args.next_pos().map(str::to_owned)).map(Into::into);
            let wait = args.parse_key("wait")?.map(Duration::from_secs);
            let terms = CampaignTerms { lock, value, instance };
            Command::Campaign(Campaign { session: id_of(&second), terms, wait }.into())
        }
        "resign" => Command::Resign { lock, session: id_of(&second) },
        "record" => {
            let began = args.parse_key("began")?.ok_or("when has it begun?")?;
            let node = "n".repeat(args.parse_key("node-size")?.unwrap_or(1));
            Command::RecordRun { lock, run: JobRun { began, node, fence: second.parse()?, ..JobRun::default() }.into() }
        }
        _ => Command::ForgetRun { lock, fence: second.parse()? },
    })
}

pub fn read(state: &State, name: &str, args: Args<'_, '_>) -> String {
    let subject = args.next_pos().unwrap_or("");
    match name {
        "candidacy" => state.candidacy(id_of(subject)).map_or("none".into(), |row| {
            format!("for {}{}", row.terms.lock, if row.needs_validation { ", needs validation" } else { "" })
        }),
        "leader" => {
            state.leader_of(subject).map_or("nobody".into(), |row| format!("{} {}", row.node_name, row.service.id))
        }
        _ => {
            let runs = state.job_runs(subject.as_bytes());
            let lines = runs.map(|(lock, run)| format!("{lock} began {} under fence {}\n", run.began, run.fence));
            Some(String::from_iter(lines)).filter(|lines| !lines.is_empty()).unwrap_or("no runs".into())
        }
    }
}
