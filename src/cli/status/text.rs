//! Texts for a terminal: colours, spans of time, and the texts of users, which must not control it.

use std::time::Duration;

use clap::builder::styling::{AnsiColor, Style};
use quorate_agent::telemetry::escape::is_unsafe;
use serde::Serialize;

/// How well something is. The worst is the greatest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum HealthLevel {
    /// The cluster does not use it.
    Off,
    Ok,
    Unknown,
    Warning,
    Error,
}

impl HealthLevel {
    pub fn name(self) -> &'static str {
        match self {
            HealthLevel::Off => "off",
            HealthLevel::Ok => "ok",
            HealthLevel::Unknown => "unknown",
            HealthLevel::Warning => "warning",
            HealthLevel::Error => "error",
        }
    }

    pub fn paint(self, text: &str, has_colours: bool) -> String {
        let style = match self {
            _ if !has_colours => return text.into(),
            HealthLevel::Off => Style::new().dimmed(),
            HealthLevel::Ok => AnsiColor::Green.on_default(),
            HealthLevel::Unknown => AnsiColor::Magenta.on_default(),
            HealthLevel::Warning => AnsiColor::Yellow.on_default(),
            HealthLevel::Error => AnsiColor::Red.on_default().bold(),
        };
        format!("{style}{text}{style:#}")
    }
}

/// Makes one line of a text, without unsafe characters.
pub fn clean(text: &str) -> String {
    text.replace(is_unsafe, " ")
}

/// The same with at most so many characters.
pub fn clip(text: &str, max: usize) -> String {
    match text.chars().count() > max {
        true => clean(&String::from_iter(text.chars().take(max.saturating_sub(1)))) + "…",
        false => clean(text),
    }
}

/// A number with its noun, whose plural ends in s.
pub fn counted(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// A duration in its largest units, such as `3h 5m`.
pub fn span(duration: Duration) -> String {
    let seconds = duration.as_secs();
    let (minutes, hours, days) = (seconds / 60, seconds / (60 * 60), seconds / (24 * 60 * 60));
    match (days, hours, minutes) {
        (2.., _, _) => format!("{days} days"),
        (_, 1.., _) => format!("{hours}h {}m", minutes % 60),
        (_, _, 1..) => format!("{minutes}m"),
        _ => format!("{seconds}s"),
    }
}

/// The lines of a table whose rows have the same number of cells. Its cost is linear in the number of rows.
pub fn aligned<const N: usize>(rows: &[[String; N]]) -> Vec<String> {
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0);
    let widths: [usize; N] = std::array::from_fn(width);
    let line = |row: &[String; N]| {
        let cells = row.iter().zip(widths).map(|(cell, width)| format!("{cell:<width$}"));
        Vec::from_iter(cells).join("  ").trim_end().to_owned()
    };
    Vec::from_iter(rows.iter().map(line))
}
