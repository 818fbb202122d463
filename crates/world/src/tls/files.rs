//! Reads certificates and keys from PEM files.

use std::collections::VecDeque;
use std::fmt::Display;
use std::hash::{Hash, Hasher};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use quorate_base::text;
use rustls::RootCertStore;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;

use super::explain::MAKE_ANOTHER;
use super::normalize::{ChainPosition, normalized};
use super::pem::{self, PemError};
use super::{Credential, provider};
use crate::error::{Error, Result};
use crate::limits;
use crate::world::World;

/// The paths of the files.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Files {
    pub ca_file: Option<PathBuf>,
    /// A directory with more authorities.
    pub ca_path: Option<PathBuf>,
    /// The certificate, followed by those between it and its authority.
    pub cert_file: Option<PathBuf>,
    /// The private key.
    pub key_file: Option<PathBuf>,
}

/// The content of the files.
#[derive(Debug, Clone, Default)]
pub struct Certificates {
    /// The trusted authorities, if there are files with them.
    pub authorities: Option<Arc<RootCertStore>>,
    /// The certificate with its key, if there are files for them.
    pub credential: Option<Credential>,
}

impl Files {
    /// Reads the files.
    ///
    /// # Errors
    /// [`Error::Operator`] with the file and the reason.
    pub async fn read(&self, world: &World) -> Result<Certificates> {
        let authorities = self.authorities(world).await?.map(Arc::new);
        let credential = match (&self.cert_file, &self.key_file) {
            (None, None) => None,
            (Some(certificate), Some(key)) => {
                let known = authorities.as_ref().map(|all| all.subjects()).unwrap_or_default();
                let certified = certified(world, certificate, key).await?;
                Some(Credential { certified: Arc::new(certified), authorities: known })
            }
            (Some(one), None) | (None, Some(one)) => {
                return Err(wrong(one, "a certificate and its key belong together: name both"));
            }
        };
        Ok(Certificates { authorities, credential })
    }

    /// Hashes what the files have now, or that they cannot be read.
    #[doc(hidden)]
    pub async fn hash_content(&self, world: &World, hasher: &mut impl Hasher) {
        let mut files = self.authority_files(world).await.unwrap_or_default();
        files.extend(self.cert_file.iter().chain(&self.key_file).cloned());
        for file in files {
            read_bytes(world, &file).await.ok().hash(hasher);
        }
    }

    pub(super) async fn authority_files(&self, world: &World) -> Result<Vec<PathBuf>> {
        let mut files: Vec<PathBuf> = self.ca_file.iter().cloned().collect();
        if let Some(dir) = &self.ca_path {
            let names = world.disk.list(dir).await.map_err(|error| wrong(dir, error))?;
            let mut left = VecDeque::from_iter(names.into_iter().map(|name| dir.join(name)));
            // The bound also ends a loop of links.
            for _ in 0..limits::MAX_CONFIG_FILES {
                let Some(path) = left.pop_front() else { break };
                match world.disk.list(&path).await {
                    Ok(names) => left.extend(names.into_iter().map(|name| path.join(name))),
                    Err(_) => files.push(path),
                }
            }
            if !left.is_empty() {
                return Err(wrong(
                    dir,
                    format!("it has more than {} files: put them into one", limits::MAX_CONFIG_FILES),
                ));
            }
        }
        Ok(files)
    }

    async fn authorities(&self, world: &World) -> Result<Option<RootCertStore>> {
        let files = self.authority_files(world).await?;
        if files.is_empty() {
            // `None` would mean that nobody needs a certificate.
            return self
                .ca_path
                .as_ref()
                .map_or(Ok(None), |dir| Err(wrong(dir, "no CAs found: put their files there")));
        }
        let mut store = RootCertStore::empty();
        for file in &files {
            for certificate in certificates(world, file).await? {
                let added = store.add(normalized(&certificate, ChainPosition::Authority));
                added.map_err(|error| wrong(file, format!("{error}. Make another with `quorate tls ca create`")))?;
            }
        }
        Ok(Some(store))
    }
}

fn wrong(file: &Path, reason: impl Display) -> Error {
    Error::Operator(format!("{}: {reason}", file.display()))
}

/// Reads a file, unless it is too large for certificates.
async fn read_bytes(world: &World, file: &Path) -> Result<Vec<u8>> {
    world.disk.read_all(file, limits::PEM_FILE).await.map_err(|error| wrong(file, error))
}

/// The text of a file. It is lossy, because the names between the sections are often in a code page.
async fn read_text(world: &World, file: &Path) -> Result<String> {
    let bytes = read_bytes(world, file).await?;
    let text = text::decode_lossy(&bytes);
    // Behind a part in UTF-16, one in another encoding reads as Chinese letters, and its certificates would be lost.
    let narrow = Vec::from_iter(bytes.iter().copied().filter(|byte| *byte != 0));
    let beginnings = narrow.windows(pem::BEGIN.len()).filter(|bytes| *bytes == pem::BEGIN.as_bytes()).count();
    if beginnings > text.matches(pem::BEGIN).count() {
        return Err(wrong(file, PemError::NotText));
    }
    Ok(text.into_owned())
}

/// The authorities in a stored text.
///
/// # Errors
/// It has none, or one that cannot be read.
pub fn authorities_in(text: &str) -> Result<RootCertStore, String> {
    let mut store = RootCertStore::empty();
    for certificate in pem::stored_certificates(text) {
        let certificate = certificate.map_err(|error| error.to_string())?;
        store.add(normalized(&certificate, ChainPosition::Authority)).map_err(|error| error.to_string())?;
    }
    if store.is_empty() { Err(PemError::NoCertificate.to_string()) } else { Ok(store) }
}

/// All certificates in a file, at least one.
pub async fn certificates(world: &World, file: &Path) -> Result<Vec<CertificateDer<'static>>> {
    pem::certificates(&read_text(world, file).await?).map_err(|error| wrong(file, error))
}

/// The private key in a file.
pub async fn key(world: &World, file: &Path) -> Result<PrivateKeyDer<'static>> {
    pem::private_key(&read_text(world, file).await?).map_err(|error| wrong(file, error))
}

async fn certified(world: &World, certificate: &Path, key_file: &Path) -> Result<CertifiedKey> {
    let (chain, key) = (certificates(world, certificate).await?, key(world, key_file).await?);
    let unknown = |_| {
        wrong(
            key_file,
            format!("is no key of RSA with 2048 bits or more, P-256, P-384, P-521 or Ed25519. {MAKE_ANOTHER}"),
        )
    };
    // The object identifiers of MD5 and SHA-1 with RSA, and of SHA-1 with ECDSA.
    let weak: [&[u8]; 3] = [
        b"\x06\x09*\x86H\x86\xf7\r\x01\x01\x04",
        b"\x06\x09*\x86H\x86\xf7\r\x01\x01\x05",
        b"\x06\x07*\x86H\xce=\x04\x01",
    ];
    if weak.iter().any(|id| chain[0].windows(id.len()).any(|bytes| bytes == *id)) {
        let file = certificate.display();
        tracing::warn!(%file, "peers refuse this certificate, because it is signed with SHA-1 or MD5. {MAKE_ANOTHER}");
    }
    let key = provider().key_provider.load_private_key(key).map_err(unknown)?;
    match CertifiedKey::new(vec![normalized(&chain[0], ChainPosition::Leaf).into_owned()], key.clone()).keys_match() {
        Ok(()) => Ok(CertifiedKey::new(chain, key)),
        Err(rustls::Error::InconsistentKeys(_)) => {
            Err(wrong(key_file, format!("is not the key of {}", certificate.display())))
        }
        Err(error) => Err(wrong(certificate, format!("{error}. {MAKE_ANOTHER}"))),
    }
}
