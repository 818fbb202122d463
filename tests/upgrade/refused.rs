//! Refused writes with request ids. Every server remembers their responses, so they are a part of its digest.

use std::net::SocketAddr;

use crate::support::cluster::put;
use crate::support::{request, wait_until};

const WRITER: &str = "00000000-0000-4000-8000-0000000000ff";

struct Write {
    sequence: usize,
    path: String,
    body: String,
    status: u16,
    /// A part of the response.
    phrase: &'static str,
}

impl Write {
    fn send(&self, agent: SocketAddr) -> String {
        let id = format!("{WRITER}/{}", self.sequence);
        let mut text = String::new();
        wait_until(&format!("{} {} from {agent}", self.status, self.phrase), || {
            let headers = [("X-Quorate-Request-Id", &*id)];
            let Ok(response) = request(agent, "PUT", &self.path, &headers, self.body.as_bytes()) else { return false };
            text = response.text();
            let is_refusal = text.contains(self.phrase);
            // An election can fail any request.
            assert!(
                if is_refusal { response.status == self.status } else { response.status >= 500 },
                "{} {text}",
                response.status
            );
            is_refusal
        });
        text
    }
}

#[derive(Default)]
pub struct RefusedWrites {
    /// Each with its first response.
    sent: Vec<(Write, String)>,
    rounds: usize,
}

impl RefusedWrites {
    /// Sends new writes through each agent. Then repeats every write so far, each through another agent than last time.
    pub fn send_and_repeat(&mut self, agents: &[SocketAddr]) {
        agents.iter().for_each(|agent| self.send_new(*agent));
        self.rounds += 1;
        for (write, first) in &self.sent {
            let repeated = write.send(agents[(write.sequence + self.rounds) % agents.len()]);
            assert_eq!(repeated, *first, "{}", write.path);
        }
    }

    fn send_new(&mut self, agent: SocketAddr) {
        let key = format!("refused/{}", self.sent.len());
        let txn = |verb| {
            format!(r#"[{{"KV": {{"Verb": "{verb}", "Key": "{key}"}}}}, {{"KV": {{"Verb": "set", "Key": "{key}"}}}}]"#)
        };
        let writes = [
            (format!("/v1/kv/{key}?acquire={WRITER}"), String::new(), 500, "invalid session"),
            ("/v1/txn".into(), txn("get"), 409, "doesn't exist"),
            ("/v1/txn".into(), txn("lock"), 409, "missing session"),
            ("/v1/acl/policy".into(), r#"{"Name": "global-management"}"#.into(), 500, "already exists"),
            ("/v1/folder/content/witness/".into(), r#"{"Base": 1}"#.into(), 409, "has changed since revision 1"),
        ];
        for (path, body, status, phrase) in writes {
            let write = Write { sequence: self.sent.len() + 1, path, body, status, phrase };
            let first = write.send(agent);
            self.sent.push((write, first));
        }
        // From now on, the transaction that reads the key fails only because its response is remembered.
        wait_until("the key", || put(agent, &key, ""));
    }
}
