//! How this platform runs command lines and scripts. These are only names, so code in every world may use them.

pub use super::linux::{SHELL, STDIN_PATH, shell_command};
