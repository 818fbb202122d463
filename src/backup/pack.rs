//! Compresses a backup in memory, so that a failure is an error and not half a file.

use std::io::{self, Write};

use crate::archive;
use crate::error::{Error, Result};
use crate::limits;
use crate::store::Backup;

/// The content of a backup's file. This is blocking work.
pub(crate) fn pack(backup: &Backup) -> Result<Vec<u8>> {
    let mut packed = Packed { bytes: Vec::new(), most: limits::MAX_SNAPSHOT_UPLOAD, full: false };
    match archive::write(&backup.state, &backup.origin, &mut packed) {
        Err(_) if packed.full => Err(too_large()),
        outcome => outcome.map(|()| packed.bytes),
    }
}

/// A backup in memory. It may not be larger than one that can be restored.
struct Packed {
    bytes: Vec<u8>,
    most: usize,
    full: bool,
}

impl Write for Packed {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.bytes.len() + bytes.len() > self.most {
            self.full = true;
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        self.bytes.extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn too_large() -> Error {
    let most = limits::MAX_SNAPSHOT_UPLOAD / limits::MIB;
    Error::Operator(format!(
        "The backup is larger than {most} MiB, and could not be restored: delete what is not needed"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_could_not_be_given_back_is_not_given() {
        let mut packed = Packed { bytes: Vec::new(), full: false, most: 10 };
        assert!(packed.write_all(&[0; 10]).is_ok() && !packed.full);
        assert!(packed.write_all(&[0]).is_err() && packed.full);
    }
}
