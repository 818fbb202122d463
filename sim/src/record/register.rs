//! The names of registers in a history. A name says what its register is made of in the store.

/// Under which name a list of keys is in the history: no register has it.
pub const LIST: &str = "list";

/// What a register is made of.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RegisterKind {
    /// A key.
    Key,
    /// Two keys.
    Pair,
    /// A node and a service.
    Machine,
}

impl RegisterKind {
    /// What the register with this name is made of.
    pub fn of(name: &str) -> RegisterKind {
        match name.as_bytes().first() {
            Some(b'p') => RegisterKind::Pair,
            Some(b'm') => RegisterKind::Machine,
            _ => RegisterKind::Key,
        }
    }
}
