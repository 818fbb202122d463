//! Configurations: `h` and a text in HCL, or `j` and a text in JSON.

#![no_main]

use std::sync::LazyLock;

use libfuzzer_sys::{Corpus, fuzz_target};
use quorate::config::raw::{Format, Layer};
use quorate::config::{Config, Flags};
use quorate::world::World;
use quorate_fuzz::world;
use tokio::runtime::Runtime;

static HOST: LazyLock<(Runtime, World)> = LazyLock::new(world);

fuzz_target!(|text: &str| -> Corpus {
    let _bound = quorate_fuzz::Bound::EXPANDING.enforce(text.len());
    let (runtime, world) = &*HOST;
    let fragment = match text.split_at_checked(1) {
        Some(("h", text)) => text.to_owned(),
        // Values in JSON are valid in HCL, too. The agent reads this fragment like a file.
        Some(("j", text)) => match Layer::parse("fuzz.json", text, Format::Json) {
            Ok(layer) => layer.tree.iter().map(|(key, value)| format!("{key:?} = {value}\n")).collect(),
            Err(_) => return Corpus::Keep,
        },
        _ => return Corpus::Reject,
    };
    let flags = Flags { dev: true, hcl: vec![fragment], ..Flags::default() };
    let _ = runtime.block_on(world.enter(Config::load(world, &flags)));
    Corpus::Keep
});
