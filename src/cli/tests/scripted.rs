//! Runs golden scripts that test what commands send and print, with a scripted agent.

use std::error::Error;
use std::sync::Arc;

use goldenscript::Runner;
use quorate_testkit::script::split;

use crate::cli::fake::scripted::Scripted;
use crate::cli::tests::Terminal;
use crate::world::{MemoryDisk, World};

struct Script {
    agent: Scripted,
    terminal: Terminal,
}

impl Runner for Script {
    type Command = goldenscript::Command;

    /// `answer STATUS BODY [HEADERS]` sets the agent's next response, and `requests` prints what the agent received.
    /// All else is a command line.
    fn run(
        &mut self,
        command: &goldenscript::Command,
        context: &goldenscript::Context,
    ) -> Result<String, Box<dyn Error>> {
        let arg = |number: usize| command.args.get(number).map(|arg| split(arg).1).unwrap_or_default();
        match command.name.as_str() {
            "answer" => self.agent.then_respond(arg(0).parse()?, arg(2), arg(1)),
            "requests" => return Ok(self.agent.requests().join("\n")),
            _ => return Runner::run(&mut self.terminal, command, context),
        }
        Ok(String::new())
    }
}

fn run(path: &str) {
    let agent = Scripted::default();
    let world = World { disk: Arc::new(MemoryDisk::default()), ..agent.world() };
    let mut script = Script { terminal: Terminal::at(world), agent };
    goldenscript::run(&mut script, path).unwrap();
}

#[test]
fn acl_changes_keep_what_they_do_not_name() {
    run("src/cli/testscripts/acl");
}

#[test]
fn quota_commands_do_nothing_surprising_silently() {
    run("src/cli/testscripts/quota");
}
