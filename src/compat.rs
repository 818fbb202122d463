//! The paths of released versions whose code has moved. `tests/released` lists them all.
//!
//! Only other programs use these paths.

pub mod access {
    use crate::secret::Secret;
    use crate::state::acl::{Change, Token};
    use crate::world::World;

    pub use crate::acl::{AccessControl, DownPolicy, Named, Purpose, UnknownToken, permit, refused_parts};
    pub use crate::agent::tokens::{RESET, TOKENS, Tokens, has_reset, reset};

    pub fn founded(management: Option<Secret>, world: &World) -> Change {
        crate::acl::founded(management.map(|secret| (world.entropy.uuid(), secret)), world.clock.wall().0)
    }

    pub fn manager(secret: Secret, description: &str, world: &World) -> Token {
        crate::acl::manager(secret, description, world.clock.wall().0)
    }
}

pub mod carry {
    pub use crate::forward::Forwarder as Carrier;
    pub use crate::forward::*;
}

pub mod exec {
    pub use crate::agent::exec::*;
}

pub mod queries {
    pub use crate::prepared_query::*;
}

pub mod registration {
    pub use crate::convert::to_state::*;
}

pub mod rights {
    pub use crate::acl::{Access, Bearer, Denied, Resource, Rights, Rules};
}

pub mod shown {
    pub use crate::convert::to_api::*;
}

pub mod ui {
    pub use crate::http::ui::*;
}

pub mod watches {
    pub use crate::agent::watches::*;
}
