//! `quorate completion SHELL`.

use std::process::ExitCode;

use clap::{Args, CommandFactory, ValueEnum};

use super::context::CliContext;

/// Prints a completion script for a shell
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate completion bash > /etc/bash_completion.d/quorate\n  \
    quorate completion zsh > ~/.zfunc/_quorate")]
pub struct CompletionArgs {
    /// The shell
    shell: CompletionShell,
}

#[derive(Clone, Copy, ValueEnum)]
enum CompletionShell {
    Bash,
    Elvish,
    Fish,
    Powershell,
    Zsh,
}

pub fn run(cx: &mut CliContext, completion: &CompletionArgs) -> anyhow::Result<ExitCode> {
    let shell = match completion.shell {
        CompletionShell::Bash => clap_complete::Shell::Bash,
        CompletionShell::Elvish => clap_complete::Shell::Elvish,
        CompletionShell::Fish => clap_complete::Shell::Fish,
        CompletionShell::Powershell => clap_complete::Shell::PowerShell,
        CompletionShell::Zsh => clap_complete::Shell::Zsh,
    };
    // The generator panics if a pipe is closed, so it writes to a buffer.
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut super::Cli::command(), "quorate", &mut script);
    for line in String::from_utf8_lossy(&script).lines() {
        writeln!(cx.out, "{}", with_one_dash(completion.shell, line))?;
    }
    Ok(ExitCode::SUCCESS)
}

/// Makes a line of the script offer flags with one dash, too. The generator knows only those with two.
fn with_one_dash(shell: CompletionShell, line: &str) -> String {
    let both = |one: String| format!("{one}\n{line}");
    match (shell, line.trim_start()) {
        // One list would show each flag twice, so it follows what the user has typed.
        (CompletionShell::Bash, r#"case "${cmd}" in"#) => both(
            "    local dashes=-\n    [[ ${cur} == --* ]] && dashes=--\n    [[ ${prev} == -[!-]* ]] && prev=-${prev}"
                .into(),
        ),
        (CompletionShell::Bash, _) => line.replace(r#"-W "${opts}""#, r#"-W "${opts// --/ ${dashes}}""#),
        (CompletionShell::Zsh, spec) if spec.starts_with('\'') => match line.split_once('[') {
            Some((flag, help)) if flag.contains("--") => both(format!("{}[{help}", flag.replace("--", "-"))),
            _ => line.into(),
        },
        (CompletionShell::Fish, _) => match line.split_once(" -l ").filter(|_| line.starts_with("complete ")) {
            Some((head, rest)) => format!("{head} -o {} -l {rest}", rest.split(' ').next().unwrap_or_default()),
            None => line.into(),
        },
        (CompletionShell::Elvish, flag) if flag.starts_with("cand --") => both(line.replacen("--", "-", 1)),
        (CompletionShell::Powershell, flag) if flag.starts_with("[CompletionResult]::new('--") => {
            both(line.replacen("'--", "'-", 2))
        }
        _ => line.into(),
    }
}
