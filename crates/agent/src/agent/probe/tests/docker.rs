//! Tests of probes of containers and of operating system services, with a fake daemon and a fake systemd.

use async_trait::async_trait;
use tokio::net::UnixListener;

use super::*;
use crate::world::{Abort, BoxTask, Given, Program, Spawn};

/// A machine with a fake Docker daemon and a fake `systemctl`.
struct Machine {
    real: Arc<dyn Spawn>,
    docker: String,
    systemctl: Option<&'static str>,
}

#[async_trait]
impl Spawn for Machine {
    fn spawn(&self, task: BoxTask) -> Box<dyn Abort> {
        self.real.spawn(task)
    }
    fn blocking(&self, work: Box<dyn FnOnce() + Send>) {
        self.real.blocking(work);
    }
    async fn program(&self, words: &[String], given: &Given) -> io::Result<Box<dyn Program>> {
        assert_eq!(words, ["systemctl", "is-active", "--", "web"]);
        let script = self.systemctl.ok_or(io::ErrorKind::NotFound)?;
        self.real.program(&["sh", "-c", script].map(str::to_owned), given).await
    }
    fn variable(&self, name: &str) -> Option<String> {
        (name == "DOCKER_HOST").then(|| self.docker.clone())
    }
}

fn machine(world: &World, docker: &str, systemctl: Option<&'static str>) -> World {
    World { spawn: Arc::new(Machine { real: world.spawn.clone(), docker: docker.into(), systemctl }), ..world.clone() }
}

#[test]
fn a_service_of_the_operating_system_is_active_or_critical() {
    block_on(async |world| {
        for (systemctl, status, output) in [
            (Some("echo active"), CheckStatus::Passing, "active"),
            (Some("echo activating; exit 3"), CheckStatus::Critical, "activating"),
            (Some("echo inactive; exit 3"), CheckStatus::Critical, "inactive"),
            (Some("exec sleep 600"), CheckStatus::Critical, "no answer within 300ms"),
            (None, CheckStatus::Critical, "cannot ask systemd: entity not found"),
        ] {
            let target = ProbeTarget::OsService { name: "web".into() };
            let result = see_shortly(&machine(&world, "", systemctl), target).await;
            assert_eq!(result, (status, format!("OS service web: {output}")));
        }
    })
    .unwrap();
}

/// A daemon as its documentation describes it: a command is created, started on a connection that then has its output,
/// and its exit code is read.
async fn daemon(mut stream: impl AsyncReadExt + AsyncWriteExt + Unpin) {
    let mut request = String::new();
    let end = |request: &str| if request.starts_with("GET") { "\r\n\r\n" } else { "}" };
    while !request.ends_with(end(&request)) {
        let mut chunk = [0; 1024];
        match stream.read(&mut chunk).await {
            Ok(length @ 1..) => request.push_str(std::str::from_utf8(&chunk[..length]).unwrap()),
            _ => return,
        }
    }
    let path = request.split(' ').nth(1).unwrap();
    let json = |status: &str, text: &str| {
        let length = text.len();
        format!("HTTP/1.1 {status}\r\nContent-Type: application/json\r\nContent-Length: {length}\r\n\r\n{text}")
            .into_bytes()
    };
    let response = match path {
        "/containers/web%2D1/exec" => {
            let body: serde_json::Value = serde_json::from_str(request.split_once("\r\n\r\n").unwrap().1).unwrap();
            assert_eq!((&body["AttachStdout"], &body["AttachStderr"]), (&true.into(), &true.into()));
            // The id contains the command, so the daemon needs no memory.
            json("201 Created", &format!(r#"{{"Id":{}}}"#, body["Cmd"][0]))
        }
        "/exec/hang/start" => {
            let _ = stream.read(&mut [0]).await;
            return;
        }
        path if path.starts_with("/exec/") && path.ends_with("/start") => {
            let pieces = [&[1, 0, 0, 0, 0, 0, 0, 4][..], b"out\n", &[2, 0, 0, 0, 0, 0, 0, 4], b"err\n"].concat();
            let head = b"HTTP/1.1 200 OK\r\nContent-Type: application/vnd.docker.raw-stream\r\n\r\n";
            stream.write_all(head).await.unwrap();
            // The pieces do not match the frames.
            for piece in pieces.chunks(5) {
                stream.write_all(piece).await.unwrap();
                stream.flush().await.unwrap();
                tokio::task::yield_now().await;
            }
            return;
        }
        "/exec/good/json" => json("200 OK", r#"{"Running":false,"ExitCode":0}"#),
        "/exec/warn/json" => json("200 OK", r#"{"Running":false,"ExitCode":1}"#),
        "/exec/fail/json" => json("200 OK", r#"{"Running":false,"ExitCode":126}"#),
        _ => json("404 Not Found", r#"{"message":"No such container: db"}"#),
    };
    stream.write_all(&response).await.unwrap();
}

#[test]
fn a_command_runs_in_a_container() {
    block_on(async |world| {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("docker.sock");
        let listener = UnixListener::bind(&path).unwrap();
        drop(world.spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                daemon(stream).await;
            }
        }));
        let unix = machine(&world, &format!("unix://{}", path.display()), None);
        let tcp = machine(&world, &format!("tcp://{}", serve(&world, daemon).await), None);
        let run =
            |container: &str, word: &str| ProbeTarget::Docker { container: container.into(), words: vec![word.into()] };
        for world in [unix, tcp] {
            for (word, status) in
                [("good", CheckStatus::Passing), ("warn", CheckStatus::Warning), ("fail", CheckStatus::Critical)]
            {
                assert_eq!(see(&world, run("web-1", word)).await, (status, "out\nerr\n".into()), "{word}");
            }
            let unknown = "Docker container db: No such container: db".to_owned();
            assert_eq!(see(&world, run("db", "good")).await, (CheckStatus::Critical, unknown));
            let late = "Timed out (300ms) running check".to_owned();
            assert_eq!(see_shortly(&world, run("web-1", "hang")).await, (CheckStatus::Critical, late));
        }
        for (host, reason) in
            [("unix:///no/such", "no daemon at unix:///no/such: No such file"), ("ssh://a", "only unix://")]
        {
            let (status, output) = see(&machine(&world, host, None), run("web-1", "good")).await;
            assert!(status == CheckStatus::Critical && output.contains(reason), "{output}");
        }
    })
    .unwrap();
}
