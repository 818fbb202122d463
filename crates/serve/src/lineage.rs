//! Hands the CAs of the state to the code that reads certificates.

use crate::state::enrollment::rotation::OtherCas;
use crate::tls::enrollment::lineage::{Lineage, Predecessor};

pub fn lineage<'a>(present: &'a str, others: &'a OtherCas) -> Lineage<'a> {
    let former = others.former.iter().map(|former| Predecessor {
        ca: &former.certificate,
        cross_signed: &former.cross_signed,
        is_fallback: former.is_fallback,
    });
    Lineage { present, next: &others.next, former: former.collect() }
}
