//! `quorate completion SHELL`.

use std::process::ExitCode;

use clap::{Args, CommandFactory, ValueEnum};

use super::context::Context;

/// Prints a completion script for a shell
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate completion bash > /etc/bash_completion.d/quorate\n  \
    quorate completion zsh > ~/.zfunc/_quorate")]
pub struct Completion {
    /// The shell
    shell: Shell,
}

#[derive(Clone, Copy, ValueEnum)]
enum Shell {
    Bash,
    Elvish,
    Fish,
    Powershell,
    Zsh,
}

pub fn run(cx: &mut Context, completion: &Completion) -> anyhow::Result<ExitCode> {
    let shell = match completion.shell {
        Shell::Bash => clap_complete::Shell::Bash,
        Shell::Elvish => clap_complete::Shell::Elvish,
        Shell::Fish => clap_complete::Shell::Fish,
        Shell::Powershell => clap_complete::Shell::PowerShell,
        Shell::Zsh => clap_complete::Shell::Zsh,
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
fn with_one_dash(shell: Shell, line: &str) -> String {
    let both = |one: String| format!("{one}\n{line}");
    match (shell, line.trim_start()) {
        // One list would show each flag twice, so it follows what the user has typed.
        (Shell::Bash, r#"case "${cmd}" in"#) => both(
            "    local dashes=-\n    [[ ${cur} == --* ]] && dashes=--\n    [[ ${prev} == -[!-]* ]] && prev=-${prev}"
                .into(),
        ),
        (Shell::Bash, _) => line.replace(r#"-W "${opts}""#, r#"-W "${opts// --/ ${dashes}}""#),
        (Shell::Zsh, spec) if spec.starts_with('\'') => match line.split_once('[') {
            Some((flag, help)) if flag.contains("--") => both(format!("{}[{help}", flag.replace("--", "-"))),
            _ => line.into(),
        },
        (Shell::Fish, _) => match line.split_once(" -l ").filter(|_| line.starts_with("complete ")) {
            Some((head, rest)) => format!("{head} -o {} -l {rest}", rest.split(' ').next().unwrap_or_default()),
            None => line.into(),
        },
        (Shell::Elvish, flag) if flag.starts_with("cand --") => both(line.replacen("--", "-", 1)),
        (Shell::Powershell, flag) if flag.starts_with("[CompletionResult]::new('--") => {
            both(line.replacen("'--", "'-", 2))
        }
        _ => line.into(),
    }
}
