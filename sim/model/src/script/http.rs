//! Executes the HTTP requests of a golden script, against a real node or a simulated one.
//!
//! A command is a method and a path: `put "/v1/kv/a?flags=1" body=x`. Its arguments are `body`, `body_size` (a body of
//! this many bytes), `length` (a Content-Length without a body), `chunked`, `header="Name: value"`, `show=Name` (prints
//! this header of the response), and `verbatim` (prints JSON unchanged). `later NAME METHOD PATH` sends a request without
//! waiting for its response, and `join NAME` waits for it. `records NAME N` reads the next lines of a stream, and
//! `hang-up NAME` closes it. `raw BYTES` sends these bytes, with escapes such as `\r\n`.
//!
//! Indexes count from the start of the script: `+1` is the first change. In a path or a body, `{1}` stands for this
//! index, and `{#1}` for the first id in a response, which is printed as `#1`. `{.ID}` stands for the field `ID` of
//! the last response that had one.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io::{self, Read};

use goldenscript::Command;
use quorate_testkit::script::split;

use super::Result;
use super::response::{Records, Response};

/// Above the index of a node that has just started, which depends on the order of its first writes.
const BASE: u64 = 10;

/// These headers are always printed if the response has them.
const SHOWN: [&str; 4] = ["Allow", "Location", "Content-Encoding", "X-Quorate-Next"];

/// The fields that contain an index.
const INDEXES: [&str; 8] =
    ["CreateIndex", "ModifyIndex", "Index", "Oldest", "Fence", "Revision", "DraftRevision", "Base"];

/// A node that gets requests.
pub trait ScriptTarget {
    /// Sends these bytes on a new connection.
    fn send(&self, request: &[u8]) -> io::Result<Box<dyn Read>>;

    /// Sees each response, and each record of a stream.
    fn check(&mut self, request: &Request, response: &Response) -> Result<()>;
}

pub struct Request {
    pub method: String,
    pub target: String,
    /// `None` if the command has the argument `loose`.
    pub body: Option<Vec<u8>>,
}

pub struct HttpRunner<T> {
    pub target: T,
    /// Whether only the status of a success is printed.
    pub only_status: bool,
    /// Of a longer body, only the length is printed.
    pub(super) longest_body: usize,
    pub(super) last_body: Vec<u8>,
    /// The index before the first change of the script.
    base: u64,
    later: BTreeMap<String, (Request, Box<dyn Read>)>,
    streams: BTreeMap<String, (Request, Response, Records)>,
    /// The UUIDs in the order in which responses contained them.
    ids: Vec<String>,
    /// The last value of each top-level field of the responses.
    fields: serde_json::Map<String, serde_json::Value>,
}

impl<T: ScriptTarget> HttpRunner<T> {
    pub fn new(target: T) -> Self {
        let (last_body, later, streams, ids, fields) = Default::default();
        HttpRunner { target, only_status: false, longest_body: 2000, last_body, base: 0, later, streams, ids, fields }
    }

    /// First raises the index to a fixed one, because error messages and fences show it as it is.
    pub fn count_indexes_from_here(&mut self, headers: &[String]) -> Result<()> {
        for flags in 0..BASE {
            self.exchange("PUT", &format!("/v1/kv/before?flags={flags}"), headers)?;
            let response = self.exchange("GET", "/v1/kv/before", headers)?;
            self.base = response.header("X-Consul-Index").ok_or("no index")?.parse::<u64>()? + 1;
            if self.base >= BASE {
                break;
            }
        }
        self.exchange("DELETE", "/v1/kv/before", headers).map(drop)
    }

    /// A request that is no part of the script.
    pub fn exchange(&self, method: &str, path: &str, headers: &[String]) -> Result<Response> {
        Response::read(self.begin(method, path, &Options { headers: headers.into(), ..Options::default() })?.1)
    }

    pub(super) fn execute(&mut self, command: &str, words: &[&str], options: &Options) -> Result {
        let response = match (command, words) {
            ("join", [name]) => {
                let pending = self.later.remove(*name).ok_or("no such request")?;
                self.finish(pending)?
            }
            ("records", [name, count]) => return self.records(name, count.parse()?),
            ("hang-up", [name]) => {
                if self.later.remove(*name).is_none() && self.streams.remove(*name).is_none() {
                    return Err("no such request".into());
                }
                return Ok(String::new());
            }
            ("raw", [bytes]) => Response::read(self.target.send(bytes.as_bytes())?)?,
            ("later", [name, method, path]) => {
                let pending = self.begin(method, path, options)?;
                self.later.insert(name.to_string(), pending);
                return Ok(String::new());
            }
            (method, [path]) => self.finish(self.begin(method, path, options)?)?,
            _ => return Err("expected a method and a path".into()),
        };
        let rendered = self.show(&response, options);
        self.last_body = response.body;
        rendered
    }

    fn begin(&self, method: &str, path: &str, options: &Options) -> Result<(Request, Box<dyn Read>)> {
        let body = match std::str::from_utf8(&options.body) {
            Ok(text) => self.substitute(text)?.into_bytes(),
            Err(_) => options.body.clone(),
        };
        let stream = self.target.send(&self.request(method, path, &body, options)?)?;
        Ok((
            Request { method: method.to_uppercase(), target: path.into(), body: (!options.loose).then_some(body) },
            stream,
        ))
    }

    fn finish(&mut self, (request, stream): (Request, Box<dyn Read>)) -> Result<Response> {
        let response = Response::read(stream)?;
        self.target.check(&request, &response)?;
        if let Ok(serde_json::Value::Object(fields)) = serde_json::from_slice(&response.body) {
            self.fields.extend(fields);
        }
        Ok(response)
    }

    /// Builds the request of a command.
    fn request(&self, method: &str, path: &str, body: &[u8], options: &Options) -> Result<Vec<u8>> {
        let path = self.substitute(path)?;
        let mut head = format!("{} {path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n", method.to_uppercase());
        for header in &options.headers {
            write!(head, "{}\r\n", self.substitute(header)?)?;
        }
        if let Some(length) = &options.length {
            write!(head, "Content-Length: {length}\r\n\r\n")?;
            return Ok(head.into_bytes());
        }
        if options.chunked {
            head += "Transfer-Encoding: chunked\r\n\r\n";
            let chunk = |chunk: &[u8]| [format!("{:x}\r\n", chunk.len()).as_bytes(), chunk, b"\r\n"].concat();
            return Ok([head.into_bytes(), body.chunks(1000).flat_map(chunk).collect(), b"0\r\n\r\n".to_vec()].concat());
        }
        if !body.is_empty() {
            write!(head, "Content-Length: {}\r\n", body.len())?;
        }
        Ok([head.as_bytes(), b"\r\n", body].concat())
    }

    fn show(&mut self, response: &Response, options: &Options) -> Result {
        let mut rendered = response.status.clone();
        if self.only_status && response.is_success() {
            return Ok(rendered);
        }
        if let Some(index) = response.header("X-Consul-Index") {
            match index.parse::<u64>()?.checked_sub(self.base) {
                Some(later) => write!(rendered, " index=+{later}")?,
                None => write!(rendered, " index=before")?,
            }
        }
        rendered.push('\n');
        for name in SHOWN.iter().copied().chain(options.show.iter().map(String::as_str)) {
            match response.header(name) {
                Some(value) => writeln!(rendered, "{name}: {value}")?,
                None if SHOWN.contains(&name) => {}
                None => writeln!(rendered, "no {name}")?,
            }
        }
        let json = response.header("Content-Type") == Some("application/json");
        match &response.body {
            body if body.is_empty() => {}
            body if body.len() > self.longest_body => writeln!(rendered, "({} bytes)", body.len())?,
            body if json && !options.verbatim => {
                for document in serde_json::Deserializer::from_slice(body).into_iter() {
                    self.show_json(&mut rendered, document?)?;
                }
            }
            body => {
                let escaped = |line: &[u8]| line.escape_ascii().to_string().replace("\\\"", "\"").replace("\\'", "'");
                for line in body.strip_suffix(b"\n").unwrap_or(body).split(|byte| *byte == b'\n') {
                    writeln!(rendered, "{}", self.number_known_ids(escaped(line)))?;
                }
            }
        }
        Ok(rendered)
    }

    /// Prints one entry in each line, with relative indexes and numbered ids.
    fn show_json(&mut self, rendered: &mut String, mut json: serde_json::Value) -> Result<()> {
        self.make_relative(&mut json);
        match json.as_array().filter(|list| list.iter().any(serde_json::Value::is_object)) {
            Some(entries) => entries.iter().try_for_each(|entry| writeln!(rendered, "{entry}"))?,
            None => writeln!(rendered, "{json}")?,
        }
        Ok(())
    }

    fn make_relative(&mut self, json: &mut serde_json::Value) {
        match json {
            serde_json::Value::Object(fields) => {
                for (name, value) in fields.iter_mut() {
                    let index = value.as_u64().filter(|_| INDEXES.contains(&name.as_str()));
                    // Missing data has the index 0, and responses that cannot wait have 1.
                    match index.filter(|index| *index > 1) {
                        Some(index) if index < self.base => *value = "before".into(),
                        Some(index) => *value = format!("+{}", index - self.base).into(),
                        None => self.make_relative(value),
                    }
                }
            }
            serde_json::Value::Array(list) => list.iter_mut().for_each(|value| self.make_relative(value)),
            serde_json::Value::String(text) if text.len() == 20 && text.starts_with("20") && text.ends_with('Z') => {
                *text = "(time)".into();
            }
            serde_json::Value::String(text) if text.starts_with("127.0.0.1 on ") => *text = "(this host)".into(),
            serde_json::Value::String(text) if uuid::Uuid::try_parse(text).is_ok() => *text = self.number(text),
            _ => {}
        }
    }

    /// `#1` for the first id, `#2` for the next one.
    fn number(&mut self, id: &str) -> String {
        let position = self.ids.iter().position(|known| known == id).unwrap_or_else(|| {
            self.ids.push(id.into());
            self.ids.len() - 1
        });
        format!("#{}", position + 1)
    }

    pub(super) fn number_known_ids(&self, text: String) -> String {
        self.ids.iter().zip(1..).fold(text, |text, (id, number)| text.replace(id, &format!("#{number}")))
    }

    /// The status of a stream, and its next lines.
    fn records(&mut self, name: &str, count: usize) -> Result {
        let mut rendered = String::new();
        let (request, mut response, mut records) = match self.later.remove(name) {
            None => self.streams.remove(name).ok_or("no such stream")?,
            Some((request, stream)) => {
                let mut records = Records::new(stream);
                let response = Response::of_head(records.head()?.trim_end())?;
                self.target.check(&request, &response)?;
                writeln!(rendered, "{}", response.status)?;
                (request, response, records)
            }
        };
        for _ in 0..count {
            let Some(line) = records.line()? else {
                rendered.push_str("(the end)\n");
                break;
            };
            response.body = line.clone().into_bytes();
            self.target.check(&request, &response)?;
            match (line.strip_prefix("id: "), line.strip_prefix("data: ").unwrap_or(&line)) {
                (Some(id), _) => writeln!(rendered, "id: +{}", id.parse::<u64>()? - self.base)?,
                (None, json) if json.starts_with('{') => self.show_json(&mut rendered, serde_json::from_str(json)?)?,
                (None, text) => writeln!(rendered, "{text}")?,
            }
        }
        self.streams.insert(name.into(), (request, response, records));
        Ok(rendered)
    }

    /// Replaces `{1}`, `{#1}` and `{.ID}`. Other braces stay.
    pub(super) fn substitute(&self, text: &str) -> Result {
        let (mut rest, mut substituted) = (text, String::new());
        while let Some((before, after)) = rest.split_once('{') {
            substituted += before;
            rest = match after.split_once('}') {
                Some((number, after)) if number.starts_with('#') => {
                    substituted += self.ids.get(number[1..].parse::<usize>()? - 1).ok_or("no such id yet")?;
                    after
                }
                Some((name, after)) if name.starts_with('.') => {
                    match self.fields.get(&name[1..]).ok_or("no such field yet")? {
                        serde_json::Value::String(text) => substituted += text,
                        other => substituted += &other.to_string(),
                    }
                    after
                }
                Some((number, after)) if number.parse::<u64>().is_ok() => {
                    substituted += &(self.base + number.parse::<u64>()?).to_string();
                    after
                }
                _ => {
                    substituted.push('{');
                    after
                }
            };
        }
        Ok(substituted + rest)
    }
}

impl<T: ScriptTarget> goldenscript::Runner for HttpRunner<T> {
    type Command = Command;

    fn run(&mut self, command: &Command, _: &goldenscript::Context) -> Result {
        let (mut words, mut options) = (Vec::new(), Options::default());
        for argument in &command.args {
            match split(argument) {
                (Some(key), value) => options.set(key, value.to_owned())?,
                (None, word) => words.push(word),
            }
        }
        self.execute(&command.name, &words, &options)
    }
}

/// The named arguments of a command.
#[derive(Default)]
pub(super) struct Options {
    pub body: Vec<u8>,
    pub length: Option<String>,
    pub chunked: bool,
    pub headers: Vec<String>,
    pub show: Vec<String>,
    pub verbatim: bool,
    pub loose: bool,
}

impl Options {
    pub fn set(&mut self, key: &str, value: String) -> Result<()> {
        match key {
            "body" => self.body = value.into_bytes(),
            "body_size" => self.body = vec![b'x'; value.parse()?],
            "length" => self.length = Some(value),
            "chunked" => self.chunked = true,
            "header" => self.headers.push(value),
            "show" => self.show.push(value),
            "verbatim" => self.verbatim = true,
            "loose" => self.loose = true,
            other => return Err(format!("unknown argument {other:?}").into()),
        }
        Ok(())
    }
}
