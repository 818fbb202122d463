//! Predicts whether the common TLS libraries accept a host, from the CAs that the host sends and those that they trust.
//!
//! After a rotation there are several paths from a host's certificate to a trusted CA, and each library searches for one in
//! its own way. The suite `tests/system/certificates` compares these predictions with the real libraries.

use std::ptr;

use super::authority::{CaCertificate, IssuerId};

/// The most CAs between a certificate and a trusted CA, if Java has to search for the path.
const JAVA_SEARCH_DEPTH: usize = 5;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Library {
    OpenSsl,
    Go,
    Java,
}

impl Library {
    pub const ALL: [Library; 3] = [Library::OpenSsl, Library::Go, Library::Java];

    pub fn name(self) -> &'static str {
        match self {
            Library::OpenSsl => "OpenSSL",
            Library::Go => "Go",
            Library::Java => "Java",
        }
    }
}

/// What a client has in a handshake. A *path* leads from the issuer of the host's certificate to a trusted CA.
pub(super) struct HandshakeCertificates<'a> {
    /// The CA that has signed the host's certificate.
    pub signer: &'a CaCertificate,
    /// In the order in which the host sends them.
    pub sent: &'a [CaCertificate],
    pub trusted: &'a [CaCertificate],
}

impl<'a> HandshakeCertificates<'a> {
    pub fn succeeds_with(&self, library: Library) -> bool {
        match library {
            Library::OpenSsl => self.first_path().is_some_and(|path| self.is_valid(&path, library)),
            Library::Go => self.has_valid_path(&[], library),
            Library::Java => match self.ordered_path() {
                Some(path) => self.is_valid(&path, library),
                None => self.has_valid_path(&[], library),
            },
        }
    }

    fn next_issuer(&self, path: &[&'a CaCertificate]) -> IssuerId<'a> {
        path.last().map_or(self.signer.id(), |last| last.issuer())
    }

    /// OpenSSL takes the first issuer that it finds, prefers trusted ones, and never goes back. It needs a trusted root.
    fn first_path(&self) -> Option<Vec<&'a CaCertificate>> {
        let (mut path, mut is_trusted) = (Vec::new(), false);
        loop {
            let id = self.next_issuer(&path);
            let fits = |it: &&CaCertificate| it.has_id(id) && !path.iter().any(|used| ptr::eq(*used, *it));
            let issuer = match self.trusted.iter().find(fits) {
                Some(trusted) => {
                    is_trusted = true;
                    trusted
                }
                None if is_trusted => return None,
                None => self.sent.iter().find(fits)?,
            };
            path.push(issuer);
            if issuer.is_root() {
                return is_trusted.then_some(path);
            }
        }
    }

    /// Java does not search if the names suggest that the host has sent a path.
    fn ordered_path(&self) -> Option<Vec<&'a CaCertificate>> {
        let mut path = Vec::new();
        for authority in self.sent {
            if authority.name() != self.next_issuer(&path).name {
                return None;
            }
            path.push(authority);
            if self.trusted.iter().any(|trusted| trusted.is_same_ca(authority)) {
                return Some(path);
            }
        }
        None
    }

    /// Tries every path that begins like this.
    fn has_valid_path(&self, begun: &[&'a CaCertificate], library: Library) -> bool {
        if library == Library::Java && self.may_stop_java(begun) {
            return false;
        }
        let is_next = |it: &&CaCertificate| self.continues(begun, it) && !begun.iter().any(|used| used.is_same_ca(it));
        self.trusted.iter().filter(is_next).any(|anchor| self.is_valid(&[begun, &[anchor]].concat(), library))
            || self.sent.iter().filter(is_next).any(|next| self.has_valid_path(&[begun, &[next]].concat(), library))
    }

    /// Java gives up on a path if it finds two self-issued certificates in a row, even if the second is not the one that it needs.
    fn may_stop_java(&self, begun: &[&'a CaCertificate]) -> bool {
        let has_twin = |last: &CaCertificate| {
            self.sent.iter().any(|other| !ptr::eq(other, last) && other.is_self_issued() && other.name() == last.name())
        };
        begun.len() > JAVA_SEARCH_DEPTH || begun.last().is_some_and(|last| last.is_self_issued() && has_twin(last))
    }

    fn continues(&self, path: &[&'a CaCertificate], next: &CaCertificate) -> bool {
        match path.last() {
            None => next.is_same_ca(self.signer),
            Some(last) => next.name() == last.issuer().name && last.is_signed_by(next),
        }
    }

    /// Name constraints need no check, because hosts leave out every name that one of these CAs forbids.
    fn is_valid(&self, path: &[&'a CaCertificate], library: Library) -> bool {
        path.iter().enumerate().all(|(position, authority)| {
            let (below, is_anchor) = (&path[..position], position + 1 == path.len());
            // Only Go also counts a self-issued CA.
            let counted = below.iter().filter(|it| library == Library::Go || !it.is_self_issued()).count();
            let is_short_enough = authority.path_length.is_none_or(|max| counted <= usize::from(max));
            let lacks_policy = authority.requires_policy && !is_anchor && library != Library::OpenSsl;
            // Java takes only the name and the key of a trusted CA.
            let is_exempt = is_anchor && library == Library::Java;
            self.continues(below, authority) && !lacks_policy && (is_short_enough || is_exempt)
        })
    }
}
