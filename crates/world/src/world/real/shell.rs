//! How this platform runs command lines and scripts. These are only names, so code in every world may use them.

pub use super::linux::{SHELL, STDIN_PATH, shell_command};

/// [`shell_command`] with the shell in `$SHELL`. A service account has one there that runs nothing.
pub fn users_shell_command(world: &crate::world::World, line: &str) -> Vec<String> {
    let runs = |shell: &String| !shell.is_empty() && !shell.ends_with("/nologin") && !shell.ends_with("/false");
    let mut words = shell_command(line);
    if let Some(shell) = world.spawn.variable("SHELL").filter(runs) {
        words[0] = shell;
    }
    words
}
