//! Reads the arguments of a command in a golden script.

use std::error::Error;
use std::fmt::Display;
use std::iter;
use std::str::FromStr;

use goldenscript::{Argument, ArgumentConsumer};

/// Each method removes the arguments that it returns.
pub trait Arguments<'a> {
    /// The parsed value of `key=value`, if the command has this key.
    fn parse_key<T: FromStr<Err: Display>>(&mut self, key: &str) -> Result<Option<T>, Box<dyn Error>>;

    /// All remaining arguments without a key.
    fn rest_pos(&mut self) -> Vec<&'a str>;

    /// All remaining keys, with their values.
    fn rest_key(&mut self) -> Vec<(&'a str, &'a str)>;
}

impl<'a> Arguments<'a> for ArgumentConsumer<'a> {
    fn parse_key<T: FromStr<Err: Display>>(&mut self, key: &str) -> Result<Option<T>, Box<dyn Error>> {
        let parse = |value: &str| value.parse().map_err(|error| format!("invalid {key}={value}: {error}").into());
        self.take_key(key).map(parse).transpose()
    }

    fn rest_pos(&mut self) -> Vec<&'a str> {
        iter::from_fn(|| self.next_pos()).collect()
    }

    fn rest_key(&mut self) -> Vec<(&'a str, &'a str)> {
        iter::from_fn(|| self.next_key()).collect()
    }
}

/// The key of an argument, if it has one, and its value.
pub fn split(argument: &Argument) -> (Option<&str>, &str) {
    match argument {
        Argument::Positional(value) => (None, value),
        Argument::KeyValue(key, value) => (Some(key), value),
        other => panic!("{other} is a new kind of argument"),
    }
}
