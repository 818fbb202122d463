//! Finds mistakes that a user would find only by a click.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use futures_util::FutureExt;
use regex::Regex;

use super::*;
use crate::world::MemoryDisk;

/// The files of the page in the source tree.
#[allow(clippy::disallowed_methods, reason = "a test may look at real files")]
fn written(dir: &Path, prefix: &str, found: &mut BTreeMap<String, Vec<u8>>) {
    for entry in std::fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        let name = format!("{prefix}{}", path.file_name().unwrap().to_str().unwrap());
        match path.is_dir() {
            true => written(&path, &format!("{name}/"), found),
            false => drop(found.insert(name, std::fs::read(&path).unwrap())),
        }
    }
}

/// Our own scripts, by name.
fn scripts() -> impl Iterator<Item = (&'static str, &'static str)> {
    let ours = FILES.iter().filter(|(name, _)| name.ends_with(".js") && !name.starts_with("vendor/"));
    ours.map(|(name, content)| (*name, std::str::from_utf8(content).unwrap()))
}

#[test]
fn the_binary_carries_every_file_of_the_page() {
    let mut files = BTreeMap::new();
    written(Path::new("src/http/ui/page"), "", &mut files);
    // Only the type checker reads declarations.
    files.retain(|name, _| !name.ends_with(".d.ts"));
    let carried: Vec<&str> = FILES.iter().map(|(name, _)| *name).collect();
    assert_eq!(files.keys().collect::<Vec<_>>(), carried);
}

#[test]
fn every_script_is_loaded_at_once() {
    let index = std::str::from_utf8(FILES.iter().find(|(name, _)| *name == "index.html").unwrap().1).unwrap();
    for (name, _) in scripts() {
        assert!(index.contains(&format!("=\"{name}\"")), "index.html does not load {name}");
    }
}

#[test]
fn every_text_is_there_in_every_language_and_is_used() {
    let texts = scripts().find(|(name, _)| *name == "texts.js").unwrap().1;
    let table = texts.split("const TEXTS = ").nth(1).unwrap().split("\n};").next().unwrap();
    let table: BTreeMap<String, Vec<String>> = serde_json::from_str(&format!("{table}}}")).unwrap();
    let languages = texts.split("LANGUAGES = [").nth(1).unwrap().split("];").next().unwrap().matches("['").count();
    let names = |text: &str| -> BTreeSet<String> {
        // The choice between two words, such as `{n|key|keys}`, can differ between languages.
        let placeholders = text.split('{').skip(1).map(|rest| rest.split('}').next().unwrap());
        placeholders.filter(|placeholder| !placeholder.contains('|')).map(String::from).collect()
    };
    for (key, all) in &table {
        assert_eq!(all.len(), languages, "{key}");
        for text in all {
            assert!(!text.is_empty(), "{key}");
            assert_eq!(names(text), names(&all[0]), "{key} has other values in another language");
        }
    }
    let code: String = scripts().filter(|(name, _)| *name != "texts.js").map(|(_, code)| code).collect();
    for requested in Regex::new(r"\bt\('([a-z.]+)'").unwrap().captures_iter(&code) {
        assert!(table.contains_key(&requested[1]), "there is no text {}", &requested[1]);
    }
    for key in table.keys() {
        // `state.passing` is used as `state.${state}`.
        let family = key.rsplit_once('.').map(|(family, _)| format!("`{family}.${{"));
        let used = code.contains(&format!("'{key}'")) || family.is_some_and(|family| code.contains(&family));
        assert!(used, "nobody shows {key}");
    }
}

#[test]
fn no_script_makes_markup_out_of_a_text() {
    for (name, code) in scripts() {
        for way in ["innerHTML", "outerHTML", "insertAdjacentHTML", "document.write", "eval(", "new Function"] {
            assert!(!code.contains(way), "{name} has {way}");
        }
    }
}

#[test]
fn a_directory_gives_its_files_and_no_others() {
    let disk = Arc::new(MemoryDisk::default());
    let write = |path: &'static str| {
        let disk = disk.clone();
        async move {
            disk.create_dir_all(Path::new(path).parent().unwrap()).await.unwrap();
            let file = disk.open(Path::new(path), OpenMode::Create).await.unwrap();
            file.write_at(0, path.into()).await.unwrap();
        }
    };
    for path in ["/page/index.html", "/page/a/b.js", "/page/.secret", "/key.pem"] {
        write(path).now_or_never().unwrap();
    }
    let ui = UiAssets::new("/ui/", Some("/page".into()), disk);
    let file = |name: &str| ui.file(name).now_or_never().unwrap().map(|file| (file.kind, file.content));
    assert_eq!(file("a/b.js"), Some(("text/javascript; charset=utf-8", "/page/a/b.js".into())));
    for name in ["../key.pem", "a/../../key.pem", "%2e%2e/key.pem", ".secret", "/key.pem", "", "a//b.js", "none.js"] {
        assert_eq!(file(name), None, "{name}");
    }
}
