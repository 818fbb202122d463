//! The tests of the whole product, as one program: it is linked once, and tests that wait run beside those that compute.

mod api;
mod checkpoint;
mod locks;
mod openapi;
mod process;
mod support;
mod tidy;
