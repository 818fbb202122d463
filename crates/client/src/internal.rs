//! What only quorate's own crates need. This module promises nothing: any release can change or remove its items.

pub use crate::folder::reporter::Reporter;
pub use crate::origin::HttpExt;
pub use crate::snapshot::reported::ReportedUpload;
