//! The released names of the internal modules of the crates below.
//!
//! Never add a name here, and never re-export a whole module, because its new items would become promises of `quorate`.
//! The command line and the tests import a newer item from the crate that declares it.

pub mod archive {
    pub use quorate_state::archive::{
        Archive, Capacity, Configuration, Encoder, Meta, Origin, Own, Purpose, Server, Share, Sizer, Summary, read,
        read_meta, write,
    };
}

pub mod codec {
    pub use quorate_base::codec::{
        CodecError, Grown, MAX_SEALED, Stored, decode_body, decode_grown, hex, open, seal, version,
    };
}

pub mod coordinate {
    pub use quorate_base::coordinate::{Coordinate, DIMENSIONS};
}

pub mod filter {
    pub use quorate_api::filter::{Error, Filter, Selected, paths};

    pub mod implement {
        pub use quorate_api::filter::implement::{Match, Mistake, Test, Word, inside};
    }
}

pub mod gossip {
    pub use quorate_cluster::gossip::{
        Datacenter, Dismissals, Encrypt, Event, Gossip, GossipLan, Heard, Held, KeyStep, Keyring, LOCATE, Life, Member,
        Members, Recent, Secret, Settings, locate_response, locate_wan_response,
    };
}

pub mod hcl {
    pub use quorate_api::hcl::{Entry, Node, check_encoding, document, group, is_json, lenient, parse};
}

pub mod identity {
    pub use quorate_base::identity::{Identity, VERSION};
}

pub mod import {
    pub use quorate_state::import::{Decoded, Decoder, Note, Report, default_port, read};
}

pub mod leader {
    pub use quorate_cluster::leader::{
        Alive, Condition, Granted, Leader, Left, News, Nodes, Noted, Question, Renewed, Report, Settings, ask,
    };

    pub mod authority {
        pub use quorate_cluster::leader::authority::{
            configuration, configure, cross_signed, rotate, settings, signer,
        };
    }

    pub mod leases {
        pub use quorate_cluster::leader::leases::{Expiry, Leases, Renewal, promised};
    }

    pub mod versions {
        pub use quorate_cluster::leader::versions::version;
    }
}

pub mod meter {
    pub use quorate_base::meter::{BOUNDS, Distribution, Measured, Meter};
}

pub mod raft {
    pub use quorate_cluster::raft::{
        Activity, Checkpoints, Cluster, Contact, Discovery, Duties, Figures, Member, Observer, Options, Raft, Records,
        Roster, Server, Service, SharedSettings, View, checkpoint_index, read_id, records, write_id,
    };

    pub mod recovery {
        pub use quorate_cluster::raft::recovery::{Election, Outcome, Peer, Peers, Survivor, enter_cluster};
    }
}

pub mod rpc {
    pub use quorate_cluster::rpc::{
        Admission, Call, CallKind, Client, Guard, Identity, Own, Peer, Pool, Receiver, Refusal, Repeat, RpcError,
        Rules, Sender, Server, Service, StreamKind, enroll, serve, supersedes,
    };
}

pub mod seats {
    pub use quorate_base::seats::{Admission, Seat, Seats, affordable};
}

pub mod secret {
    pub use quorate_base::secret::Secret;
}

pub mod state {
    pub use quorate_state::state::{
        Acl, AclMode, Authority, AuthorityChange, AuthorityRow, Autopilot, AutopilotConfig, AutopilotRow, BASE_VERSION,
        Catalog, Change, ClusterChange, Command, Digest, Entry, FACTS_VERSION, GROWN, History, Holder, Key, KvRow,
        KvTable, Loader, LogTime, Origin, QUOTA_EXCEEDED, Query, QueryRow, QueryTable, Queues, Quota, Registration,
        Reply, RequestId, Response, RetiredRoot, Root, RootRow, Rotation, SETTINGS_VERSION, STATE_FORMAT, Session,
        SessionRow, SessionTable, Standing, State, StoredRow, Subject, Touched, Waiter,
    };

    pub mod acl {
        pub use quorate_state::state::acl::{
            ANONYMOUS, Acl, AuthMethod, BindingRule, Change, Extension, Grants, INITIAL_TOKEN, Indexed, MANAGEMENT,
            NodeIdentity, Owner, Policy, PolicyRow, READ_ONLY, Role, RoleRow, ServiceIdentity, TemplatedPolicy, Token,
            TokenRow,
        };
    }

    pub mod catalog {
        pub use quorate_state::state::catalog::{
            Catalog, Check, CheckRow, Counts, Node, NodeRow, Service, ServiceAddress, ServiceRow, Status, Weights,
            first_id, in_mesh, watch_key, watch_node,
        };
    }

    pub mod config {
        pub use quorate_state::state::config::{ConfigChange, ConfigTable, Parsed, Selector, StoredEntry, key};
    }

    pub mod etcd {
        pub use quorate_state::state::etcd::{
            Block, Change, Compare, End, Event, Executed, Import, Invalid, KeyRange, KeyRow, KeySpace, Lease, Op,
            OpResult, Outcome, Page, Put, Query, Refusal, Relation, Snapshot, Sort, Target, Txn,
        };
    }

    pub mod folder {
        pub use quorate_state::state::folder::{
            Annotated, Commit, Content, Draft, Edit, Erasure, FolderChange, Format, INVALID_VALUE, KeyWrite, NewDraft,
            Outcome, REVIEW_REQUIRED, Report, ReportRow, Rule, Rules, Stamp, Unreachable, Value, Version, Versions,
        };
    }

    pub mod history {
        pub use quorate_state::state::history::{Bounds, Change, History, net};
    }

    pub mod query {
        pub use quorate_state::state::query::{Query, QueryRow, QueryTable};
    }

    pub mod replica {
        pub use quorate_state::state::replica::{
            Ancestor, Cursor, Dataset, Item, Lineage, Position, READ_ONLY_COPY, Record, ReplicaChange, ReplicaRow,
            Replicas, Source, Staged, Update,
        };
    }

    pub mod restore {
        pub use quorate_state::state::restore::{Stage, unpack};
    }

    pub mod session {
        pub use quorate_state::state::session::{Behavior, SERF_HEALTH, Session, SessionRow, SessionTable, Standing};
    }

    pub mod txn {
        pub use quorate_state::state::txn::{CatalogVerb, Failure, Given, KvVerb, Operation, READS_TOO_MUCH};
    }

    pub mod zookeeper {
        pub use quorate_state::state::zookeeper::{
            Acl, Applied, Batch, Change, Children, Code, Counts, Credentials, Data, Event, EventKind, Failure, Grant,
            Handshake, Identity, Import, Kind, Mode, Namespace, Op, Outcome, Permission, Request, Session, Stat,
            Written, Znode,
        };

        pub mod path {
            pub use quorate_state::state::zookeeper::path::{CONFIG, QUOTA, ROOT, SYSTEM, is_valid, join, parent};
        }
    }
}

pub mod storage {
    pub use quorate_cluster::storage::{CURE, CheckpointStore, Wal, lock};

    pub mod checkpoint {
        pub use quorate_cluster::storage::checkpoint::{
            CheckpointRow, CheckpointStore, FjallCheckpoint, MemoryCheckpoint, Rows,
        };
    }

    pub mod original {
        pub use quorate_cluster::storage::original::{file, is_copy, mark};
    }

    pub mod small {
        pub use quorate_cluster::storage::small::{read, replace};
    }

    pub mod wal {
        pub use quorate_cluster::storage::wal::{Done, Durable, EntryKind, LogEntry, Position, Vote, Wal};
    }
}

pub mod store {
    pub use quorate_cluster::store::{
        AccessError, Alive, Answer, AuthorizedStore, AuthorizedStream, Backup, Caller, Condition, Confirm, Consistency,
        Event, Figures, Forgotten, Found, ReadOptions, Scope, Server, Settings, Store, Stream, WatchIndex,
        WriteOptions,
    };

    pub mod etcd {
        pub use quorate_cluster::store::etcd::{
            Batch, Candidate, EtcdError, EtcdStore, Hashed, Leader, LeaseStatus, Observer, Transacted, Turn, Watch,
        };
    }

    pub mod zookeeper {
        pub use quorate_cluster::store::zookeeper::{
            Client, Ended, Found, Lease, Query, Read, Resumed, Rights, Session, Watches, ZooKeeperStore, reap,
        };
    }
}

pub mod sync {
    pub use quorate_base::sync::{Mutex, MutexGuard, Notify, PoisonError};
}

pub mod tls {
    pub use quorate_world::tls::{
        Acceptor, Certificates, Client, Credential, Files, Names, Negotiated, Served, Trust, advice, authorities_in,
        certificates, connect, explain, key, provider,
    };

    pub mod ca {
        pub use quorate_world::tls::ca::{Description, RootKey, Signer, colons};
    }

    pub mod constraints {
        pub use quorate_world::tls::constraints::{check_authority, without_uris};
    }

    pub mod expiry {
        pub use quorate_world::tls::expiry::{Expiries, ExpiryMonitor, Role};
    }

    pub mod issue {
        pub use quorate_world::tls::issue::{Issued, KeyPair, Signer, Wanted, authority, certificate, parse};
    }

    pub mod mesh {
        pub use quorate_world::tls::mesh::{Holder, MeshTls, ServiceId};
    }

    pub mod mutual {
        pub use quorate_world::tls::mutual::{Name, Side, client, client_of, is_among, is_issued_by, is_named, server};
    }

    pub mod normalize {
        pub use quorate_world::tls::normalize::{Place, normalized, with_chain};
    }
}

pub mod validation {
    pub use quorate_cluster::validation::{check, check_schema};
}
