//! Unix sockets, and the name of this machine.

use std::io;
use std::path::Path;

use tokio::net::UnixStream;

use crate::world::BoxStream;

pub async fn connect_path(path: &Path) -> io::Result<BoxStream> {
    Ok(Box::new(UnixStream::connect(path).await?))
}

pub fn host_name() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}
