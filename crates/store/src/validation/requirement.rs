//! What the rules demand of one value: its syntax, its encoding and its schema.

use encoding_rs::Encoding;

use super::encoding;
use crate::api::glob;
use crate::error::{Error, Result};
use crate::state::Key;
use crate::state::folder::{AppliedRule, FileRule, FolderRuleTable, ValueFormat};

/// The formats of a file pattern that name no syntax.
const AUTO: &str = "auto";
const NONE: &str = "none";

/// Files with the ending `.json` whose programs allow comments and trailing commas.
const COMMENTED_JSON: [&str; 8] = [
    "tsconfig*.json",
    "jsconfig*.json",
    "appsettings*.json",
    "*devcontainer.json",
    ".eslintrc.json",
    "tslint.json",
    "deno.json",
    "**/.vscode/*.json",
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ValueSyntax {
    Json,
    Jsonc,
    /// What YAML 1.2 or libyaml accepts.
    Yaml,
    /// Only what libyaml accepts, with the scalars of YAML 1.1.
    Yaml11,
    Toml,
    Properties,
    Csv,
    Xml,
}

impl ValueSyntax {
    pub const ALL: [ValueSyntax; 8] = [
        ValueSyntax::Json,
        ValueSyntax::Jsonc,
        ValueSyntax::Yaml,
        ValueSyntax::Yaml11,
        ValueSyntax::Toml,
        ValueSyntax::Properties,
        ValueSyntax::Csv,
        ValueSyntax::Xml,
    ];

    pub fn name(self) -> &'static str {
        match self {
            ValueSyntax::Json => "json",
            ValueSyntax::Jsonc => "jsonc",
            ValueSyntax::Yaml => "yaml",
            ValueSyntax::Yaml11 => "yaml-1.1",
            ValueSyntax::Toml => "toml",
            ValueSyntax::Properties => "properties",
            ValueSyntax::Csv => "csv",
            ValueSyntax::Xml => "xml",
        }
    }

    fn named(name: &[u8]) -> Option<ValueSyntax> {
        ValueSyntax::ALL.into_iter().find(|syntax| name.eq_ignore_ascii_case(syntax.name().as_bytes()))
    }

    /// A rule of an earlier release keeps its meaning, so it knows no further endings.
    fn by_file_name(key: &[u8], rule: AppliedRule<'_>) -> Option<ValueSyntax> {
        let ending = &key[key.iter().rposition(|byte| *byte == b'.')? + 1..];
        match ValueSyntax::named(ending) {
            None => ending.eq_ignore_ascii_case(b"yml").then_some(ValueSyntax::Yaml),
            Some(ValueSyntax::Jsonc | ValueSyntax::Xml) if !rule.knows_all_endings => None,
            Some(ValueSyntax::Json)
                if rule.knows_all_endings && COMMENTED_JSON.iter().any(|name| glob::matches(name, key)) =>
            {
                Some(ValueSyntax::Jsonc)
            }
            known => known,
        }
    }
}

pub struct ValueRequirement<'a> {
    /// Of the rule that demands it.
    pub prefix: &'a Key,
    /// `None` for any text.
    pub syntax: Option<ValueSyntax>,
    /// `None` if the value decides.
    pub encoding: Option<&'static Encoding>,
    pub schema: Option<&'a str>,
}

impl<'a> ValueRequirement<'a> {
    /// One for each rule that demands something of the value.
    pub fn all(
        rules: &'a FolderRuleTable,
        key: &'a [u8],
        value: &[u8],
    ) -> impl Iterator<Item = ValueRequirement<'a>> + use<'a> {
        // Consul's page and its clients create such a key for an empty folder.
        let is_marker = value.is_empty() && key.ends_with(b"/");
        rules.applying(key).filter(move |_| !is_marker).filter_map(move |rule| ValueRequirement::of(rule, key))
    }

    fn of(applied: AppliedRule<'a>, key: &[u8]) -> Option<ValueRequirement<'a>> {
        let file = applied.file(key);
        let filled = |text: &'a String| Some(text.as_str()).filter(|text| !text.is_empty());
        let schema = file.and_then(|file| filled(&file.schema)).or(filled(&applied.rule.schema));
        let by_name = || ValueSyntax::by_file_name(key, applied);
        // Under `auto`, the schema of a pattern would not check the files without a known ending.
        let has_own_schema = file.is_some_and(|file| !file.schema.is_empty());
        let default = applied.rule.format.filter(|format| *format != ValueFormat::Auto || !has_own_schema);
        let syntax = match file.and_then(|file| filled(&file.format)).or(default.map(ValueFormat::name)) {
            // Without a format, the schema holds for every key.
            None => schema.map(|_| by_name().filter(|syntax| *syntax != ValueSyntax::Xml).unwrap_or(ValueSyntax::Json)),
            Some(AUTO) => by_name(),
            Some(name) => ValueSyntax::named(name.as_bytes()),
        };
        let encoding = file.and_then(|file| encoding::named(&file.encoding));
        let schema = schema.filter(|_| syntax.is_some_and(|syntax| syntax != ValueSyntax::Xml));
        (syntax.is_some() || encoding.is_some()).then_some(ValueRequirement {
            prefix: applied.prefix,
            syntax,
            encoding,
            schema,
        })
    }
}

impl std::fmt::Display for ValueRequirement<'_> {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "The rule of \"{}\" demands {}", self.prefix, self.syntax.map_or("text", ValueSyntax::name))?;
        self.encoding.map_or(Ok(()), |encoding| write!(formatter, " in {}", encoding.name()))?;
        self.schema.map_or(Ok(()), |_| formatter.write_str(" that fits its schema"))
    }
}

/// Refuses settings of a file pattern that would have no effect.
pub fn check_file_rule(FileRule { pattern, format, encoding, schema }: &FileRule) -> Result<()> {
    let formats = [&[AUTO, NONE][..], &ValueSyntax::ALL.map(ValueSyntax::name)].concat();
    let is_xml =
        format == ValueSyntax::Xml.name() || (["", AUTO].contains(&format.as_str()) && pattern.ends_with(".xml"));
    let cause = if pattern.contains(['?', '[', '{', '\\']) || pattern.starts_with('!') || pattern.starts_with("./") {
        "only *, ** and / are supported: write a name below the folder, with * in place of other special characters"
            .into()
    } else if !format.is_empty() && !formats.contains(&format.as_str()) {
        format!("there is no format {format:?}: use one of {}", formats.join(", "))
    } else if !encoding.is_empty() && encoding::named(encoding).is_none() {
        format!("there is no encoding {encoding:?}: use a name such as utf-8, gbk, big5, shift_jis or windows-1252")
    } else if !schema.is_empty() && (format == NONE || is_xml) {
        "a JSON Schema cannot check the formats xml and none: leave it out".into()
    } else {
        return Ok(());
    };
    Err(Error::Request(format!("Invalid file pattern {pattern:?}: {cause}")))
}
