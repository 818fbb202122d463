//! A shared pointer whose content the compiler does not look into.
//!
//! To prove that a future is `Send`, the compiler visits every field that the future can reach, and repeats that for
//! each `async fn`. It also generates the code that drops these fields in each crate. A trait object ends both walks.

use std::borrow::Borrow;
use std::ops::Deref;
use std::sync::{Arc, Weak};

/// An `Arc<T>` for the large parts of a node. Each access costs one indirect call.
pub struct Opaque<T>(Arc<dyn Borrow<T> + Send + Sync>);

impl<T: Send + Sync + 'static> Opaque<T> {
    pub fn new(value: T) -> Self {
        Opaque(Arc::new(value))
    }

    pub fn downgrade(this: &Self) -> WeakOpaque<T> {
        WeakOpaque(Arc::downgrade(&this.0))
    }
}

impl<T> Clone for Opaque<T> {
    fn clone(&self) -> Self {
        Opaque(self.0.clone())
    }
}

impl<T> Deref for Opaque<T> {
    type Target = T;

    fn deref(&self) -> &T {
        (*self.0).borrow()
    }
}

/// The `Weak<T>` of an [`Opaque`].
pub struct WeakOpaque<T>(Weak<dyn Borrow<T> + Send + Sync>);

impl<T> WeakOpaque<T> {
    pub fn upgrade(&self) -> Option<Opaque<T>> {
        self.0.upgrade().map(Opaque)
    }

    pub fn points_to(&self, strong: &Opaque<T>) -> bool {
        std::ptr::addr_eq(self.0.as_ptr(), Arc::as_ptr(&strong.0))
    }
}

impl<T> Clone for WeakOpaque<T> {
    fn clone(&self) -> Self {
        WeakOpaque(self.0.clone())
    }
}

impl<T: Send + Sync + 'static> Default for WeakOpaque<T> {
    fn default() -> Self {
        WeakOpaque(Weak::<T>::new())
    }
}
