//! Plays golden scripts against fresh nodes in memory, and compares their whole output with the expected one.
//!
//! The scripts in `tests/api` get a node in `-dev` mode, as in `cargo test`. Those in `sim/scripts` start their own nodes,
//! and speak all protocols: the README there lists the commands. Start with `player.rs`.

mod dns;
mod filter;
mod grpc;
mod http;
mod nodes;
pub mod notation;
mod player;
mod provider;
mod response;
mod zookeeper;

use std::path::PathBuf;
use std::sync::LazyLock;
use std::{fmt, fs};

pub use self::http::{HttpRunner, Request, ScriptTarget};
use self::player::ScriptPlayer;
pub use self::response::Response;

pub type Result<T = String> = std::result::Result<T, Box<dyn std::error::Error>>;

const FOR_DEV_NODE: &str = "tests/api";
const WITH_OWN_NODES: &str = "sim/scripts";

/// Its path in the repository. Scripts are not compiled in, so an edit needs no build.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Script(String);

impl Script {
    /// # Panics
    /// If the sources of this program are gone.
    pub fn all() -> &'static [Script] {
        static ALL: LazyLock<Vec<Script>> = LazyLock::new(|| {
            let mut all = Vec::new();
            for directory in [FOR_DEV_NODE, WITH_OWN_NODES] {
                let files = fs::read_dir(crate::repository().join(directory)).expect("the scripts are in the sources");
                all.extend(files.flatten().map(|file| Script(format!("{directory}/{}", file.file_name().display()))));
            }
            all.retain(|script| !script.0.contains('.'));
            all.sort_unstable();
            all
        });
        &ALL
    }

    pub fn path(&self) -> PathBuf {
        crate::repository().join(&self.0)
    }

    /// The script with the output of this run in place of the expected one. No output may depend on the seed.
    ///
    /// # Errors
    /// If a command cannot be executed, or gets no response.
    pub fn generate(&self, seed: u64) -> Result {
        let mut player = ScriptPlayer::new(seed, self.0.starts_with(FOR_DEV_NODE))?;
        Ok(goldenscript::generate(&mut player, &fs::read_to_string(self.path())?)?)
    }

    /// # Errors
    /// With the first line that differs.
    pub fn check(&self, seed: u64) -> Result<()> {
        let actual = self.generate(seed).map_err(|error| format!("the script {self} fails: {error}"))?;
        let expected = fs::read_to_string(self.path())?;
        if expected == actual {
            return Ok(());
        }
        let same = expected.lines().zip(actual.lines()).take_while(|(one, other)| one == other).count();
        let [expected, actual] = [&expected, &actual].map(|text| text.lines().nth(same).unwrap_or("(the end)"));
        Err(format!("a response differs from {self}:{}\n  expected  {expected}\n  actual    {actual}", same + 1).into())
    }
}

impl fmt::Display for Script {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
