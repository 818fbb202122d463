//! Reads certificates and keys from PEM files.

use std::fmt::Display;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::RootCertStore;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;

use super::{Credential, provider};
use crate::error::{Error, Result};
use crate::limits;
use crate::world::{OpenMode, World};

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

    pub(super) async fn authority_files(&self, world: &World) -> Result<Vec<PathBuf>> {
        let mut files: Vec<PathBuf> = self.ca_file.iter().cloned().collect();
        if let Some(dir) = &self.ca_path {
            let names = world.disk.list(dir).await.map_err(|error| wrong(dir, error))?;
            files.extend(names.into_iter().take(limits::MAX_CONFIG_FILES).map(|name| dir.join(name)));
        }
        Ok(files)
    }

    async fn authorities(&self, world: &World) -> Result<Option<RootCertStore>> {
        let files = self.authority_files(world).await?;
        if files.is_empty() {
            return Ok(None);
        }
        let mut store = RootCertStore::empty();
        for file in &files {
            for certificate in certificates(world, file).await? {
                store.add(certificate).map_err(|error| wrong(file, error))?;
            }
        }
        Ok(Some(store))
    }
}

fn wrong(file: &Path, why: impl Display) -> Error {
    Error::Operator(format!("{}: {why}", file.display()))
}

/// Reads a file, unless it is too large for certificates.
pub async fn text(world: &World, file: &Path) -> Result<Vec<u8>> {
    let read = async {
        let opened = world.disk.open(file, OpenMode::Read).await?;
        match usize::try_from(opened.size().await?) {
            Ok(size) if size <= limits::PEM_FILE => opened.read_at(0, size).await,
            _ => Err(io::Error::other(format!("it has more than {} bytes", limits::PEM_FILE))),
        }
    };
    read.await.map_err(|error| wrong(file, error))
}

/// The certificates in a file, at least one.
pub async fn certificates(world: &World, file: &Path) -> Result<Vec<CertificateDer<'static>>> {
    let text = text(world, file).await?;
    let all = CertificateDer::pem_slice_iter(&text).collect::<Result<Vec<_>, _>>();
    match all {
        Ok(all) if !all.is_empty() => Ok(all),
        Ok(_) => Err(wrong(file, "there is no certificate in it: it begins with -----BEGIN CERTIFICATE-----")),
        Err(error) => Err(wrong(file, error)),
    }
}

/// The private key in a file.
pub async fn key(world: &World, file: &Path) -> Result<PrivateKeyDer<'static>> {
    let text = text(world, file).await?;
    PrivateKeyDer::from_pem_slice(&text).map_err(|error| wrong(file, format!("there is no private key in it: {error}")))
}

async fn certified(world: &World, certificate: &Path, key_file: &Path) -> Result<CertifiedKey> {
    let (chain, key) = (certificates(world, certificate).await?, key(world, key_file).await?);
    CertifiedKey::from_der(chain, key, &provider()).map_err(|error| match error {
        rustls::Error::InconsistentKeys(_) => wrong(key_file, format!("is not the key of {}", certificate.display())),
        error => wrong(key_file, error),
    })
}
