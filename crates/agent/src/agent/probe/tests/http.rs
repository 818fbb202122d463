//! Tests of probes with HTTP.

use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};

use super::*;
use crate::sync::MutexExt;

fn get(url: &str) -> ProbeTarget {
    let (url, method) = (url.to_owned(), "GET".to_owned());
    ProbeTarget::Http {
        url,
        method,
        headers: Vec::new(),
        body: String::new(),
        redirects: true,
        tls: ProbeTlsOptions::default(),
    }
}

/// Reads a whole request.
async fn hear(stream: &mut BoxStream) -> String {
    let mut text = String::new();
    let whole = |text: &str| {
        let (head, body) = text.split_once("\r\n\r\n")?;
        let head = head.to_ascii_lowercase();
        let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
        (body.len() == length.map_or(0, |length| length.parse().unwrap())).then_some(())
    };
    while whole(&text).is_none() {
        let mut chunk = [0; 1024];
        match stream.read(&mut chunk).await {
            Ok(length @ 1..) => text.push_str(std::str::from_utf8(&chunk[..length]).unwrap()),
            _ => break,
        }
    }
    text
}

/// A server whose responses depend on the path. Returns its address and the requests that it received.
async fn responding(world: &World, responses: &[(&str, &str)]) -> (String, Arc<Mutex<Vec<String>>>) {
    let responses: Vec<_> =
        responses.iter().map(|(path, response)| (format!(" {path} "), response.to_string())).collect();
    let heard = Arc::new(Mutex::new(Vec::new()));
    let requests = heard.clone();
    let address = serve(world, move |mut stream| {
        let (responses, requests) = (responses.clone(), requests.clone());
        async move {
            let request = hear(&mut stream).await;
            let response = responses.iter().find(|(path, _)| request.lines().next().unwrap_or_default().contains(path));
            requests.locked().push(request);
            let response = response.map_or("HTTP/1.1 404 Not Found\r\n\r\n", |(_, response)| response);
            let _ = stream.write_all(response.as_bytes()).await;
            let _ = stream.shutdown().await;
            silence(stream).await;
        }
    })
    .await;
    (address, heard)
}

#[test]
fn the_status_decides_and_the_body_is_shown() {
    block_on(async |world| {
        let responses = [
            ("/good?raw", "HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nyes"),
            ("/made", "HTTP/1.1 201 Well Made\r\n\r\nby a check"),
            ("/busy", "HTTP/1.1 429 Too Many Requests\r\n\r\nwarning"),
            ("/bad", "HTTP/1.1 500 Internal Server Error\r\n\r\nno"),
            ("/moved", "HTTP/1.1 302 Found\r\n\r\n"),
            ("/spaced", "HTTP/1.1   200 OK\r\n\r\na  b"),
            ("/?bare", "HTTP/1.1 200 OK\r\n\r\nroot"),
            // The body is shorter than declared, but the status counts.
            ("/cut", "HTTP/1.1 200 OK\r\nContent-Length: 30\r\n\r\nhalf"),
        ];
        let (address, _) = responding(&world, &responses).await;
        for (path, status, output) in [
            ("/good?raw", CheckStatus::Passing, "200 OK Output: yes"),
            ("/made", CheckStatus::Passing, "201 Well Made Output: by a check"),
            ("/busy", CheckStatus::Warning, "429 Too Many Requests Output: warning"),
            ("/bad", CheckStatus::Critical, "500 Internal Server Error Output: no"),
            ("/none", CheckStatus::Critical, "404 Not Found Output: "),
            ("/moved", CheckStatus::Critical, "302 Found Output: "),
            ("/spaced", CheckStatus::Passing, "200 OK Output: a  b"),
            ("?bare", CheckStatus::Passing, "200 OK Output: root"),
            ("/cut", CheckStatus::Passing, "200 OK Output: half"),
        ] {
            let url = format!("http://{address}{path}");
            assert_eq!(see(&world, get(&url)).await, (status, format!("HTTP GET {url}: {output}")));
        }
        let result =
            run_probe(&world, &CheckProbe { output: 4, ..probe(get(&format!("http://{address}/made"))) }).await;
        assert!(result.output.ends_with(" Output: heck"), "{}", result.output);
    })
    .unwrap();
}

#[test]
fn a_request_says_what_the_check_says() {
    block_on(async |world| {
        let (address, heard) = responding(&world, &[("/", "HTTP/1.1 200 OK\r\n\r\n")]).await;
        let (status, output) = see(&world, get(&format!("http://joe:s%20e@{address}"))).await;
        assert_eq!(
            (status, output),
            (CheckStatus::Passing, format!("HTTP GET http://joe:@{address}: 200 OK Output: "))
        );
        let headers =
            [("X-A", "1"), ("x-a", "Zürich"), ("Host", "web"), ("user-agent", "me"), ("content-length", "99")];
        let asked = ProbeTarget::Http {
            url: format!("http://{address}/?x=%20"),
            method: "PUT".into(),
            headers: headers.map(|(name, value)| (name.into(), value.into())).to_vec(),
            body: "by a check".into(),
            redirects: true,
            tls: ProbeTlsOptions::default(),
        };
        see(&world, asked).await;
        let mut requests = heard.lock().unwrap().clone();
        for request in &mut requests {
            let (head, body) = request.split_once("\r\n\r\n").unwrap();
            let mut lines: Vec<_> = head.lines().collect();
            lines[1..].sort_unstable();
            *request = format!("{}\n\n{body}", lines.join("\n"));
        }
        let common = "Accept-Encoding: gzip\nAccept: text/plain, text/*, */*";
        let first = format!(
            "GET / HTTP/1.1\n{common}\nAuthorization: Basic am9lOnMgZQ==\nConnection: close\nHost: {address}\n\
             User-Agent: Consul Health Check\n\n"
        );
        // Names keep the spelling of the check.
        let second = format!(
            "PUT /?x=%20 HTTP/1.1\n{common}\nConnection: close\nHost: web\nX-A: 1\nX-A: Zürich\ncontent-length: 10\n\
             user-agent: me\n\nby a check"
        );
        assert_eq!(requests, [first, second]);
    })
    .unwrap();
}

#[test]
fn redirections_are_followed_unless_they_are_off_or_go_on_and_on() {
    block_on(async |world| {
        let (other, elsewhere) = responding(&world, &[("/end", "HTTP/1.1 200 OK\r\n\r\nthere")]).await;
        let away = format!("HTTP/1.1 307 Temporary Redirect\r\nLocation: http://{other}/end\r\n\r\n");
        let responses = [
            ("/a/b", "HTTP/1.1 303 See Other\r\nLocation: ../c?d\r\n\r\n"),
            ("/c?d", "HTTP/1.1 200 OK\r\n\r\nhere"),
            ("/away", &away),
            ("/round", "HTTP/1.1 301 Moved Permanently\r\nLocation: /round\r\n\r\n"),
            ("/odd", "HTTP/1.1 301 Moved Permanently\r\nLocation: ftp://a/\r\n\r\n"),
        ];
        let (address, heard) = responding(&world, &responses).await;
        let ask = |path: &str, redirects| ProbeTarget::Http {
            url: format!("http://{address}{path}"),
            method: "POST".into(),
            headers: vec![("authorization".into(), "secret".into()), ("x-mine".into(), "1".into())],
            body: "text".into(),
            redirects,
            tls: ProbeTlsOptions::default(),
        };
        assert!(see(&world, ask("/a/b", true)).await.1.ends_with("200 OK Output: here"));
        let second = heard.lock().unwrap()[1].clone();
        assert!(
            second.starts_with("GET /c?d ") && second.contains("secret") && second.ends_with("\r\n\r\n"),
            "{second}"
        );

        assert!(see(&world, ask("/away", true)).await.1.ends_with("200 OK Output: there"));
        let there = elsewhere.lock().unwrap()[0].clone();
        assert!(there.starts_with("POST /end ") && there.ends_with("\r\n\r\ntext"), "{there}");
        assert!(there.contains("x-mine") && !there.contains("secret"), "{there}");

        let (status, output) = see(&world, ask("/away", false)).await;
        assert!(status == CheckStatus::Critical && output.contains(": 307 Temporary Redirect"), "{output}");
        heard.lock().unwrap().clear();
        let (status, output) = see(&world, ask("/round", true)).await;
        assert!(status == CheckStatus::Critical && output.ends_with("it redirects more than 10 times"), "{output}");
        assert_eq!(heard.lock().unwrap().len(), 11);
        let (status, output) = see(&world, ask("/odd", true)).await;
        assert!(status == CheckStatus::Critical && output.contains("ftp://a/ does not begin with http://"), "{output}");
    })
    .unwrap();
}

#[test]
fn a_server_that_hangs_or_hangs_up_is_critical() {
    block_on(async |world| {
        let silent = format!("http://{}/", serve(&world, silence).await);
        let late = (CheckStatus::Critical, format!("HTTP GET {silent}: no answer within 300ms"));
        assert_eq!(see_shortly(&world, get(&silent)).await, late);
        for words in ["", "HTTP/1.1 200", "\0\0\0"] {
            let rude = serve(&world, move |mut stream| async move {
                hear(&mut stream).await;
                let _ = stream.write_all(words.as_bytes()).await;
            });
            let (status, output) = see(&world, get(&format!("http://{}/", rude.await))).await;
            assert_eq!(status, CheckStatus::Critical, "{words:?}: {output}");
        }
        for url in ["/x", "http://", "ftp://a/", "http://a b/", "127.0.0.1:80"] {
            assert_eq!(see(&world, get(url)).await.0, CheckStatus::Critical, "{url}");
        }
    })
    .unwrap();
}

#[test]
fn a_body_without_end_is_read_as_far_as_its_bound_or_its_time() {
    block_on(async |world| {
        let sent = Arc::new(AtomicU64::new(0));
        let count = sent.clone();
        let endless = serve(&world, move |mut stream| {
            let count = count.clone();
            async move {
                hear(&mut stream).await;
                stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.unwrap();
                while let Ok(length) = stream.write(&[b'x'; 4096]).await {
                    count.fetch_add(length as u64, SeqCst);
                }
                // The connection is closed.
                count.fetch_add(1 << 40, SeqCst);
            }
        })
        .await;
        let (status, output) = see(&world, get(&format!("http://{endless}/"))).await;
        assert!(status == CheckStatus::Passing && output.ends_with(&"x".repeat(4096)) && output.len() < 4200);
        while sent.load(SeqCst) < 1 << 40 {
            world.sleep(Duration::from_millis(1)).await;
        }
        // Bytes in the kernel's buffers are never read.
        let sent = sent.load(SeqCst) - (1 << 40);
        assert!(sent < limits::PROBE_RESPONSE_BYTES + 16 * limits::MIB as u64, "{sent} bytes");

        let slow = serve(&world, |mut stream| async move {
            hear(&mut stream).await;
            stream.write_all(b"HTTP/1.1 200 OK\r\n\r\nevents:").await.unwrap();
            silence(stream).await;
        });
        let (status, output) = see_shortly(&world, get(&format!("http://{}/", slow.await))).await;
        assert!(status == CheckStatus::Passing && output.ends_with("200 OK Output: events:"), "{output}");
    })
    .unwrap();
}

#[test]
fn https_is_http_on_tls() {
    block_on(async |world| {
        let issued = Issued::new(&world, &["127.0.0.1"]);
        let trusting = issued.trusted(&world);
        let address = serve(&world, move |stream| {
            let accept = issued.accept(stream, &["h2", "http/1.1"]);
            async {
                let Ok(mut stream) = accept.await else { return };
                hear(&mut stream).await;
                stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 6\r\n\r\nsecret").await.unwrap();
            }
        })
        .await;
        let url = format!("https://{address}/");
        let (status, output) = see(&trusting, get(&url)).await;
        assert_eq!((status, output), (CheckStatus::Passing, format!("HTTP GET {url}: 200 OK Output: secret")));
        let (status, output) = see(&world, get(&url)).await;
        assert!(status == CheckStatus::Critical && output.contains("certificate"), "{output}");
        let mut careless = get(&url);
        if let ProbeTarget::Http { tls, .. } = &mut careless {
            tls.skip_verify = true;
        }
        assert_eq!(see(&world, careless).await.0, CheckStatus::Passing);
    })
    .unwrap();
}

#[test]
fn a_user_without_a_password_has_an_empty_one() {
    let header = |user| super::super::http::basic(user).unwrap();
    assert_eq!((header("me"), header("me:")), (header("me:"), "Basic bWU6".parse().unwrap()));
}
