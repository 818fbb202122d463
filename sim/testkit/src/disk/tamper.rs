//! Lets a test read and change files directly. No fault applies, and every change is durable at once.
//!
//! A function that takes the path of a file panics if the file does not exist.

use std::path::Path;

use super::{Contents, Image, Pages, SimDisk};

impl SimDisk {
    /// A separate disk without faults that has the same files, as after a crash that loses nothing.
    pub fn fork(&self) -> SimDisk {
        let platter = self.platter();
        let contents = platter.contents.iter().map(|file| Contents::synced(file.created, file.seen.clone())).collect();
        let fork = SimDisk::new(platter.rng.clone());
        fork.put_back(Image { names: platter.names.clone(), contents }, false);
        fork
    }

    /// The names in a directory, in ascending order.
    pub fn names_in(&self, dir: &Path) -> Vec<String> {
        self.platter().names_in(dir)
    }

    /// The bytes of a file, as a reader sees them.
    pub fn bytes(&self, path: &Path) -> Vec<u8> {
        let platter = self.platter();
        platter.contents[platter.file(path).expect("the file exists")].seen.read(0, usize::MAX)
    }

    /// Changes the bytes of a file.
    pub fn tamper(&self, path: &Path, change: impl FnOnce(&mut Vec<u8>)) {
        let mut bytes = self.bytes(path);
        change(&mut bytes);
        let mut pages = Pages::default();
        pages.write(0, &bytes);
        let mut platter = self.platter();
        let id = platter.file(path).expect("the file exists");
        platter.contents[id] = Contents::synced(platter.contents[id].created, pages);
    }

    /// Removes a file.
    pub fn forget(&self, path: &Path) {
        let mut platter = self.platter();
        platter.names.remove(path).expect("the file exists");
        platter.durable_names.remove(path);
    }
}
