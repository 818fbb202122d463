//! `quorate man DIR`: writes a manual page for each command, from the definition of the command line.

use std::io;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::Context as _;
use clap::{Args, Command, CommandFactory};
use clap_mangen::roff::{Roff, roman};

use super::context::CliContext;
use crate::world::World;

/// Writes the manual pages of all commands to a directory
#[derive(Args)]
#[command(after_help = "Examples:\n  quorate man ~/.local/share/man/man1")]
pub struct ManArgs {
    /// The directory; it is created if it is missing
    dir: PathBuf,
}

pub async fn run(cx: &mut CliContext, man: &ManArgs) -> anyhow::Result<ExitCode> {
    let made = cx.world.disk.create_shared_dir_all(&man.dir).await;
    made.with_context(|| format!("cannot make {}", man.dir.display()))?;
    let pages = pages()?;
    for (name, text) in &pages {
        let path = man.dir.join(name);
        replace(&cx.world, &path, text.clone()).await.with_context(|| format!("cannot write {}", path.display()))?;
    }
    writeln!(cx.out, "Wrote {} pages to {}", pages.len(), man.dir.display())?;
    Ok(ExitCode::SUCCESS)
}

async fn replace(world: &World, path: &Path, text: Vec<u8>) -> io::Result<()> {
    match world.disk.remove(path).await {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    world.disk.create_shared(path).await?.write_at(0, text).await
}

/// The names and texts of all pages.
fn pages() -> io::Result<Vec<(String, Vec<u8>)>> {
    let mut root = super::Cli::command().disable_help_subcommand(true);
    root.build();
    let (mut left, mut pages) = (vec![&root], Vec::new());
    while let Some(command) = left.pop() {
        left.extend(command.get_subcommands().filter(|command| !command.is_hide_set()));
        pages.push(page(command)?);
    }
    Ok(pages)
}

fn page(command: &Command) -> io::Result<(String, Vec<u8>)> {
    // The library would fill the examples into one paragraph.
    let bare = command.clone().after_help(None::<&str>).after_long_help(None::<&str>);
    let date = option_env!("QUORATE_BUILD_DATE").and_then(|date| date.get(..10)).unwrap_or("1970-01-01");
    let source = format!("quorate {}", super::version::VERSION);
    let man = clap_mangen::Man::new(bare).date(date).source(source).manual("quorate manual");
    let (mut text, mut roff) = (Vec::new(), Roff::new());
    man.render(&mut text)?;
    if let Some(examples) = command.get_after_long_help().or(command.get_after_help()).map(ToString::to_string) {
        roff.control("SH", ["EXAMPLES"]);
        for paragraph in examples.trim_start_matches("Examples:\n").split("\n\n") {
            let has_commands = paragraph.contains("  ");
            roff.control("PP", []).control(if has_commands { "nf" } else { "fi" }, []);
            for line in paragraph.lines() {
                roff.text([roman(line.strip_prefix("  ").unwrap_or(line))]);
            }
        }
        roff.to_writer(&mut text)?;
    }
    Ok((man.get_filename(), text))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    #[test]
    fn each_command_has_a_page_with_its_flags_and_examples() {
        let pages = BTreeMap::from_iter(super::pages().unwrap());
        let text = |name: &str| String::from_utf8_lossy(&pages[name]).replace('\\', "");
        assert!(text("quorate.1").contains("quorate-agent(1)"));
        let save = text("quorate-snapshot-save.1");
        assert!(save.contains("--append-filename"), "{save}");
        assert!(save.contains(".SH EXAMPLES\n.PP\n.nf\nquorate snapshot save backup.snap\n"), "{save}");
        assert!(!save.contains("EXTRA") && !pages.contains_key("quorate-help.1"));
    }
}
