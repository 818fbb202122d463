//! The token of a client and of its copies. A token that expires can be replaced in its file while a program runs.

use std::path::{Path, PathBuf};

use hyper::StatusCode;
use hyper::header::HeaderValue;
use tokio::sync::watch;

use crate::error::{Error, Result};
use crate::limits;
use crate::world::{FileType, World};

pub(super) struct ReloadableToken {
    value: watch::Sender<Option<HeaderValue>>,
    file: Option<PathBuf>,
}

impl ReloadableToken {
    pub fn new(secret: Option<&str>) -> Result<ReloadableToken> {
        Ok(ReloadableToken { value: watch::Sender::new(secret.map(header).transpose()?), file: None })
    }

    pub fn with_file(&self, file: Option<PathBuf>) -> ReloadableToken {
        ReloadableToken { value: watch::Sender::new(self.get()), file }
    }

    pub fn get(&self) -> Option<HeaderValue> {
        self.value.borrow().clone()
    }

    /// Whether a request with the token `sent` was refused, and the file has another one. That one counts from now on.
    pub async fn is_replaced(&self, world: &World, sent: Option<HeaderValue>, status: StatusCode) -> bool {
        let Some(file) = self.file.as_ref().filter(|_| status == StatusCode::FORBIDDEN) else { return false };
        if let Some(Some(new)) = Box::pin(world.timeout(limits::CLIENT_PATIENCE, read(world, file))).await {
            self.value.send_replace(Some(new));
        }
        self.get() != sent
    }
}

fn header(secret: &str) -> Result<HeaderValue> {
    let mut value = HeaderValue::from_bytes(secret.as_bytes())
        .map_err(|_| Error::Request("the token contains invalid characters".into()))?;
    value.set_sensitive(true);
    Ok(value)
}

/// `None` for a file that is being written, and for a pipe, which can be read only once.
async fn read(world: &World, file: &Path) -> Option<HeaderValue> {
    let file = world.disk.canonicalize(file).await.ok()?;
    world.disk.file_type(&file).await.ok().filter(|file_type| *file_type == FileType::File)?;
    let text = quorate_base::text::decode(&world.disk.read_all(&file, limits::TOKEN_FILE).await.ok()?).ok()?;
    header(text.trim()).ok().filter(|secret| !secret.is_empty())
}
