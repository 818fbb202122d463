//! Prints policies, roles and tokens: as text, in the layout of Consul's commands, or as JSON.

use clap::Args;
use serde::Serialize;

use crate::cli::context::CliContext;
use crate::cli::output::API_INDENT;

#[derive(Args)]
pub struct AclOutputFlags {
    /// Also show the content hash, and the indexes of the creation and the last change
    #[arg(long)]
    meta: bool,
}

impl AclOutputFlags {
    /// Prints `json`, or the text from `page`. The argument of `page` says whether to show the hash and the indexes.
    pub fn print(
        &self,
        cx: &mut CliContext,
        json: &impl Serialize,
        page: impl FnOnce(bool) -> String,
    ) -> anyhow::Result<()> {
        match cx.is_json() {
            true => cx.write_json(API_INDENT, json),
            false => Ok(cx.out.write_all(page(self.meta).as_bytes())?),
        }
    }
}

const INDENT: &str = "   ";

/// Text with one name and its value on each line.
pub struct AclTextLayout {
    text: String,
    margin: &'static str,
    /// The column where values begin.
    column: usize,
}

impl AclTextLayout {
    pub fn new(column: usize) -> AclTextLayout {
        AclTextLayout { text: String::new(), margin: "", column }
    }

    /// Begins an element of a list.
    pub fn titled(title: &str) -> AclTextLayout {
        AclTextLayout { text: format!("{title}:\n"), margin: INDENT, column: "Description:  ".len() }
    }

    /// Adds a line unless its value is empty.
    pub fn optional(&mut self, name: &str, value: &str) {
        if !value.is_empty() {
            self.line(name, value);
        }
    }

    /// Begins the text of a policy or a role. In a list, the name is the title.
    pub fn named(id: &str, name: &str, description: &str, listed: bool) -> AclTextLayout {
        let mut page = if listed { AclTextLayout::titled(name) } else { AclTextLayout::new("Description:  ".len()) };
        page.line("ID", id);
        if !listed {
            page.line("Name", name);
        }
        page.line("Description", description);
        page
    }

    pub fn line(&mut self, name: &str, value: &str) {
        let line = format!("{}{:column$}{value}", self.margin, format!("{name}:"), column = self.column);
        self.text += line.trim_end();
        self.text.push('\n');
    }

    pub fn meta(&mut self, hash: &str, create_index: u64, modify_index: u64) {
        self.line("Hash", hash);
        self.indexes(create_index, modify_index);
    }

    pub fn indexes(&mut self, create_index: u64, modify_index: u64) {
        self.line("Create Index", &create_index.to_string());
        self.line("Modify Index", &modify_index.to_string());
    }

    /// Adds a list with a title. An empty list adds nothing.
    pub fn list(&mut self, name: &str, elements: impl IntoIterator<Item = String>) {
        let mut elements = elements.into_iter().peekable();
        if elements.peek().is_some() {
            self.line(name, "");
        }
        for element in elements {
            self.text += &format!("{}{INDENT}{element}\n", self.margin);
        }
    }

    /// Adds lines of text with a title.
    pub fn block(&mut self, name: &str, text: &str) {
        self.line(name, "");
        for line in text.trim_end().lines() {
            self.text += &format!("{}{line}\n", self.margin);
        }
    }

    pub fn finish(self) -> String {
        self.text
    }
}
