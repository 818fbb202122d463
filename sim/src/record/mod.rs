//! What clients and the observer write down during a run. Workloads write it, checkers check it, and reports show it.
//!
//! Nothing here sends a request or gives a verdict, so a checker can be tested with a history that is written by hand.
//! Start with [`history`].

pub mod book;
pub mod evidence;
pub mod history;
pub mod player;
pub mod progress;
pub mod register;
pub mod restores;
pub mod secrets;
pub mod tape;
pub mod timeline;
pub mod views;
