//! Reads the HTTP responses of a script without a library, which would hide what some scripts test.

use std::io::{BufRead, BufReader, Cursor, Read};

use super::Result;

pub struct Response {
    pub status: String,
    pub headers: Vec<(String, String)>,
    pub body: Vec<u8>,
}

impl Response {
    /// Reads until the server closes the connection.
    pub(super) fn read(stream: Box<dyn Read>) -> Result<Self> {
        let mut records = Records::new(stream);
        let mut response = Response::of_head(records.head()?.trim_end())?;
        if response.header("Transfer-Encoding") == Some("chunked") {
            while records.chunk()? {}
            response.body = records.text;
        } else {
            records.stream.read_to_end(&mut response.body)?;
        }
        if response.header("Content-Encoding") == Some("gzip") {
            let packed = Cursor::new(std::mem::take(&mut response.body));
            flate2::read::GzDecoder::new(packed).read_to_end(&mut response.body)?;
        }
        Ok(response)
    }

    pub(super) fn of_head(head: &str) -> Result<Self> {
        let status = head.split(' ').nth(1).ok_or("no status")?.into();
        let headers =
            head.lines().skip(1).map(|line| line.split_once(": ").map(|(name, value)| (name.into(), value.into())));
        Ok(Response { status, headers: headers.collect::<Option<_>>().ok_or("a malformed header")?, body: Vec::new() })
    }

    pub fn is_success(&self) -> bool {
        self.status.starts_with(['2', '3'])
    }

    pub(super) fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(found, _)| found.eq_ignore_ascii_case(name)).map(|(_, value)| value.as_str())
    }
}

/// A response in chunks, which need not end.
pub struct Records {
    stream: BufReader<Box<dyn Read>>,
    text: Vec<u8>,
}

impl Records {
    pub fn new(stream: Box<dyn Read>) -> Records {
        Records { stream: BufReader::new(stream), text: Vec::new() }
    }

    pub fn head(&mut self) -> Result {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            if self.stream.read_line(&mut head)? == 0 {
                return Err("the connection ends without a response".into());
            }
        }
        Ok(head)
    }

    pub fn line(&mut self) -> Result<Option<String>> {
        loop {
            if let Some(end) = self.text.iter().position(|byte| *byte == b'\n') {
                let line: Vec<u8> = self.text.drain(..=end).collect();
                return Ok(Some(String::from_utf8(line)?.trim_end().to_string()));
            }
            if !self.chunk()? {
                return Ok(None);
            }
        }
    }

    /// Adds the next chunk to the text. Returns whether there was one.
    fn chunk(&mut self) -> Result<bool> {
        let mut size = String::new();
        self.stream.read_line(&mut size)?;
        let size = usize::from_str_radix(size.trim_end(), 16)?;
        let mut chunk = vec![0; size + 2];
        self.stream.read_exact(&mut chunk)?;
        self.text.extend_from_slice(&chunk[..size]);
        Ok(size > 0)
    }
}
