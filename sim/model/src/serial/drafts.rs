//! Drafts of the same files merge line by line, and publishing writes exactly what was approved (C4).
//!
//! Each setting of a file has a line, and a comment follows it, so the model merges settings and needs no diff.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{Checked, Serial};
use crate::choose::Choose;
use crate::expected::{ok, status};
use crate::generator::base64;
use crate::request::{list, number, text};

const KEYS: [&str; 2] = ["merge/a", "merge/b"];
const NAMES: [&str; 2] = ["one", "two"];
const CONTENT: &str = "GET /v1/folder/content/merge/";

type File = [u64; 5];
type Files = BTreeMap<&'static str, File>;

#[derive(Clone, Default)]
struct Draft {
    revision: u64,
    bases: Files,
    files: Files,
    /// The digest of the last preview, and the merged files that it stands for.
    approved: (String, Files),
}

fn row(key: &str, file: &File) -> Value {
    let lines = file.iter().enumerate().map(|(setting, value)| format!("setting{setting} = {value}\n# {setting}\n"));
    json!({"Key": key, "Value": base64(&String::from_iter(lines))})
}

fn rows(files: &Files) -> Value {
    files.iter().map(|(key, file)| row(key, file)).collect()
}

fn merge(base: File, mut ours: File, theirs: File) -> Option<File> {
    for ((base, ours), theirs) in base.into_iter().zip(&mut ours).zip(theirs) {
        if *ours == base {
            *ours = theirs;
        } else if theirs != base && theirs != *ours {
            return None;
        }
    }
    Some(ours)
}

impl Draft {
    /// `None` for a conflict.
    fn result(&self, key: &str, published: &Files) -> Option<File> {
        merge(self.bases[key], published[key], self.files[key])
    }

    fn results(&self, published: &Files) -> Option<Files> {
        self.files.keys().map(|key| Some((*key, self.result(key, published)?))).collect()
    }

    /// The results that needed a merge.
    fn merged(&self, published: &Files) -> Files {
        let diverged = self.files.iter().filter(|(key, file)| ![self.bases[*key], **file].contains(&published[*key]));
        diverged.filter_map(|(key, _)| Some((*key, self.result(key, published)?))).collect()
    }

    fn amended(mut self, published: &Files, key: &'static str, file: File, overwrites: bool) -> Option<Files> {
        // The digest is that of the whole preview, also of a key that is overwritten.
        let is_approved = self.approved.1 == self.merged(published);
        self.files.retain(|name, _| !overwrites || *name != key);
        let mut files = self.results(published).filter(|_| is_approved || self.merged(published).is_empty())?;
        let drafted = *files.get(key).unwrap_or(&file);
        // Two edits of one file never merge here, because nobody has seen that result.
        let result =
            [(drafted, file), (file, drafted)].into_iter().find(|(one, other)| *one == published[key] || one == other);
        files.insert(key, result?.1);
        files.retain(|key, file| published[key] != *file);
        Some(files)
    }

    async fn review(&mut self, s: &mut Serial, name: &str, published: &Files) -> Checked {
        let line = format!("GET /v1/folder/draft/merge/?name={name}");
        let shown = self.files.iter().map(|(key, file)| {
            json!({"Before": row(key, &published[key]), "After": row(key, &self.result(key, published).unwrap_or(*file))})
        });
        s.expect(&line, Value::Null, ok(json!({"Keys": Value::from_iter(shown)}))).await?;
        let preview = s.call(&line, Value::Null).await?;
        let conflicts = list(&preview["Keys"]).iter().map(|key| key["Conflict"] != "");
        if !conflicts.eq(self.files.keys().map(|key| self.result(key, published).is_none())) {
            return Err(format!("{line} has other conflicts than the model: {preview}"));
        }
        self.approved = (text(&preview["Merge"]).into(), self.merged(published));
        Ok(())
    }
}

pub async fn run(s: &mut Serial) -> Checked {
    let mut published = Files::from(KEYS.map(|key| (key, File::default())));
    let mut drafts = BTreeMap::<&str, Draft>::new();
    s.call("PUT /v1/folder/content/merge/", json!({"Set": rows(&published)})).await?;
    for _ in 0..80 {
        let key = s.pick(&KEYS);
        let name = s.pick(&NAMES);
        let mut file = published[key];
        file[s.below(5) as usize] = s.below(4);
        match (s.below(10), drafts.get_mut(name)) {
            (0..3, _) => {
                s.call("PUT /v1/folder/content/merge/", json!({"Set": [row(key, &file)]})).await?;
                published.insert(key, file);
            }
            (3..5, Some(draft)) => draft.review(s, name, &published).await?,
            (5..7, Some(draft)) => {
                let (digest, approved) = &draft.approved;
                let line =
                    format!("PUT /v1/folder/draft/merge/?name={name}&revision={}&merge={digest}", draft.revision);
                let results = draft.results(&published).filter(|_| *approved == draft.merged(&published));
                s.expect(&line, Value::Null, status(if results.is_some() { 200 } else { 409 })).await?;
                if let Some(results) = results {
                    published.extend(results);
                    drafts.remove(name);
                }
            }
            (_, draft) => {
                let draft = draft.cloned().unwrap_or_default();
                let overwrites = s.chance(30);
                let (cas, digest) = (draft.revision, &draft.approved.0);
                let line = format!("PUT /v1/folder/amend/merge/?cas={cas}&overwrite={overwrites}&merge={digest}");
                let base = s.call(CONTENT, Value::Null).await?["Revision"].take();
                let body = json!({"Draft": name, "Base": base, "Set": [row(key, &file)]});
                let files = match draft.revision {
                    0 => Some(Files::from([(key, file)])),
                    _ => draft.amended(&published, key, file, overwrites),
                };
                if let Some(files) = files {
                    let revision = number(&s.call(&line, body).await?["Revision"]);
                    drafts.insert(name, Draft { revision, bases: published.clone(), files, ..Draft::default() });
                } else {
                    s.expect(&line, body, status(409)).await?;
                }
            }
        }
        s.expect(CONTENT, Value::Null, ok(json!({"Keys": rows(&published)}))).await?;
    }
    for name in NAMES {
        s.call(&format!("DELETE /v1/folder/draft/merge/?name={name}"), Value::Null).await?;
    }
    Ok(())
}
