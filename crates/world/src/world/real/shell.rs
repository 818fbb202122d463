//! How this platform runs command lines and scripts. These are only names, so code in every world may use them.

pub use super::platform::{DISCARDED_OUTPUT, SHELL, SHELL_FLAGS, SHELL_VARIABLE, STDIN_PATH};

/// The program and the arguments that run a command line.
pub fn shell_command(line: &str) -> Vec<String> {
    [&[SHELL], SHELL_FLAGS, &[line]].concat().into_iter().map(String::from).collect()
}

/// [`shell_command`] with the shell in [`SHELL_VARIABLE`]. A service account has one there that runs nothing.
pub fn users_shell_command(world: &crate::world::World, line: &str) -> Vec<String> {
    let runs = |shell: &String| !shell.is_empty() && !shell.ends_with("/nologin") && !shell.ends_with("/false");
    let mut words = shell_command(line);
    if let Some(shell) = world.spawn.variable(SHELL_VARIABLE).filter(runs) {
        words[0] = shell;
    }
    words
}
