//! The released names of the crate `quorate-base`. `run --release` writes this file.

released! {
    items [quorate_base] { backoff codec coordinate error identity limits lru meter opaque seats secret stored sync
        visits }
    items [quorate_base::backoff] { Backoff }
    members [quorate_base::backoff::Backoff] { advance new reset }
    items [quorate_base::codec, quorate_node::codec] { CodecError Grown MAX_SEALED Stored decode_body decode_grown hex
        open seal stored version }
    all_variants [quorate_base::codec::CodecError] { Checksum Decode TooLarge Unknown Version }
    unchecked_all_fields [quorate_base::codec::CodecError::Version] { found known name }
    all_fields [quorate_base::codec::Grown] { fields name until }
    unchecked_members [quorate_base::codec::Stored] { GROWN NAME OLDEST VERSION upgrade written_version }
    items [quorate_base::coordinate] { Coordinate DIMENSIONS }
    all_fields [quorate_base::coordinate::Coordinate] { adjustment error height point }
    members [quorate_base::coordinate::Coordinate] { across apart check has_moved round_trip }
    items [quorate_base::error, quorate::error, quorate_client::error, quorate_node::error, quorate::client::error,
        quorate_node::client::error] { Error Result nearest_of }
    all_variants [quorate_base::error::Error] { Bug Busy Operator Request Retry TooLarge Unknown }
    members [quorate_base::error::Error] { http_status is_deterministic is_permission_denied may_pass }
    unchecked_members [quorate_base::error::Error] { io }
    items [quorate_base::identity, quorate_node::identity] { Identity VERSION }
    all_fields [quorate_base::identity::Identity] { advertise datacenter id name server server_port version }
    items [quorate_base::limits, quorate_agent::limits, quorate_api::limits, quorate_client::limits,
        quorate_cluster::limits, quorate_node::limits, quorate_state::limits, quorate_world::limits,
        quorate::client::limits, quorate_node::client::limits] { BOOKMARK_INTERVAL DEFAULT_QUERY_TIME FARTHEST
        FILES_KEPT KIB LEAST_HEIGHT LEAST_MOVE MAX_ENTRY MAX_PORTABLE_ENCODING MAX_QUERY_TIME MAX_VALUE_CEILING
        MAX_ZNODE_DATA MIB WAIT_JITTER_FRACTION WORST_ESTIMATE }
    items [quorate_base::lru] { Lru }
    unchecked_members [quorate_base::lru::Lru] { counting evict_if get insert keys new peek remove }
    items [quorate_base::meter] { BOUNDS Distribution Measured Meter }
    all_fields [quorate_base::meter::Distribution] { buckets recent total }
    all_fields [quorate_base::meter::Measured] { times took }
    members [quorate_base::meter::Meter] { add distribution read }
    items [quorate_base::opaque] { Opaque WeakOpaque }
    unchecked_members [quorate_base::opaque::Opaque] { downgrade new }
    unchecked_members [quorate_base::opaque::WeakOpaque] { points_to upgrade }
    items [quorate_base::seats] { Admission Seat Seats affordable }
    all_variants [quorate_base::seats::Admission] { ClientFull Full Granted }
    members [quorate_base::seats::Seats] { admit capacity new used }
    items [quorate_base::secret] { Secret }
    all_fields [quorate_base::secret::Secret] { 0 }
    items [quorate_base::sync] { Mutex MutexExt MutexGuard Notify PoisonError }
    unchecked_members [quorate_base::sync::MutexExt] { locked }
    items [quorate_base::visits, quorate_node::visits] { record total }
}
