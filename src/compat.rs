//! The paths of released versions whose code has moved. `tests/released` lists them all.
//!
//! Only other programs use these paths. The names are listed, so that a new item of a crate below becomes no promise.

pub mod access {
    pub use quorate_agent::tokens::{RESET, TOKENS, Tokens, has_reset, reset};
    use quorate_state::acl;
    pub use quorate_state::acl::{AccessControl, DownPolicy, Named, Purpose, UnknownToken, permit, refused_parts};

    use crate::secret::Secret;
    use crate::state::acl::{Change, Token};
    use crate::world::World;

    pub fn founded(management: Option<Secret>, world: &World) -> Change {
        acl::founded(management.map(|secret| (world.entropy.uuid(), secret)), world.clock.wall().0)
    }

    pub fn manager(secret: Secret, description: &str, world: &World) -> Token {
        acl::manager(secret, description, world.clock.wall().0)
    }
}

pub mod agent {
    pub use quorate_agent::agent::{Agent, Cluster, Defined, Distant, Events, pattern};

    pub mod local {
        pub use quorate_agent::agent::local::{
            Due, Item, Kept, Local, NODE_MAINTENANCE, OwnCheck, OwnService, Refused, SERVICE_MAINTENANCE, Source, What,
        };
    }

    pub mod probe {
        pub use quorate_agent::agent::probe::{Found, Probe, Target, Tls, Unended, look, run};
    }
}

pub mod carry {
    pub use quorate_agent::forward::{
        AGENT, Age, AnswerCache, CLIENT, Content, Data, ELSEWHERE, Forwarder, Forwarder as Carrier, ITSELF, STREAM,
        SharedQueries, Streams,
    };
}

pub mod dns {
    pub use quorate_node::compat::dns::{Server, look, serve};
    pub use quorate_node::dns::CALL;
}

pub mod exec {
    pub use quorate_agent::agent::exec::{Exec, serve};
}

pub mod http {
    pub use quorate_node::compat::http::{Carried, HttpConfig, Served, Server, serve};
    pub use quorate_node::http::{Ask, Rates, Secure};

    pub mod parameters {
        pub use quorate_node::http::parameters::{
            BELOW, CACHED, COMMON, FAILING, FILTER, FORMAT, FRESH, IN_MESH, Kind, MAINTENANCE, NEAR, NODE_META, NOTE,
            PART, Parameter, SEGMENT, SESSION, TAG, UNDER, WAIT, duration, flag, number, text, texts,
        };
    }

    pub mod routes {
        pub use quorate_node::http::routes::{Access, By, Content, Right, Route, all};
    }

    pub mod remote_rights {
        pub use quorate_agent::context::remote_rights::CALL;
    }
}

pub mod queries {
    pub use quorate_state::prepared_query::{checked, find, id, resolve, shown, ttl};

    pub mod near {
        pub use quorate_state::prepared_query::near::{Asking, CLIENT, sort};
    }
}

pub mod registration {
    pub use quorate_state::convert::to_state::{check, node, registration, service, validated};
}

pub mod rights {
    pub use quorate_state::acl::{Access, Bearer, Denied, Resource, Rights, Rules};
}

pub mod shown {
    pub use quorate_state::convert::to_api::{
        all, answers_for, catalog_service, check, check_on, instance, is_native, node, service, service_entry, session,
        status, status_named,
    };
}

pub mod telemetry {
    pub mod audit {
        pub use quorate_agent::telemetry::audit::{Audit, Record};
    }

    pub mod log {
        pub use quorate_agent::telemetry::log::{Logs, level, level_named, logger, timestamp};
    }

    pub mod readers {
        pub use quorate_agent::telemetry::readers::Reader;
    }
}

pub mod ui {
    pub use quorate_node::http::ui::{File, Ui};
}

pub mod watches {
    pub use quorate_agent::agent::watches::{Watch, Watches, read};

    pub mod plan {
        pub use quorate_agent::agent::watches::plan::{FLAG, KEY, Kind, Plan, Question, Target};
    }

    pub mod query {
        pub use quorate_agent::agent::watches::query::{Failed, News, Query};
    }
}
