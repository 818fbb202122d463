//! The released names of the crate `quorate-base`.

released! {
    items [quorate_base] { codec coordinate error identity limits meter seats secret sync }
    items [quorate_base::codec, quorate::codec] { CodecError Grown MAX_SEALED Stored decode_body decode_grown hex open
        seal version }
    items [quorate_base::codec::CodecError] { Checksum Decode TooLarge Unknown Version }
    fields [quorate_base::codec::Grown] { fields name until }
    items [quorate_base::coordinate, quorate::coordinate] { Coordinate DIMENSIONS }
    fields [quorate_base::coordinate::Coordinate] { adjustment error height point }
    members [quorate_base::coordinate::Coordinate] { across apart check has_moved round_trip }
    items [quorate_base::error, quorate_client::error, quorate::error, quorate::client::error] { Error Result nearest_of }
    items [quorate_base::error::Error] { Bug Busy Operator Request Retry TooLarge Unknown }
    members [quorate_base::error::Error] { http_status is_deterministic is_permission_denied may_pass }
    items [quorate_base::identity, quorate::identity] { Identity VERSION }
    fields [quorate_base::identity::Identity] { advertise datacenter id name server server_port version }
    items [quorate_base::limits] { BOOKMARK_INTERVAL DEFAULT_QUERY_TIME FARTHEST FILES_KEPT KIB LEAST_HEIGHT LEAST_MOVE
        MAX_ENTRY MAX_QUERY_TIME MAX_VALUE_CEILING MIB WAIT_JITTER_FRACTION WORST_ESTIMATE }
    items [quorate_base::meter, quorate::meter] { BOUNDS Distribution Measured Meter }
    fields [quorate_base::meter::Distribution] { buckets recent total }
    fields [quorate_base::meter::Measured] { times took }
    members [quorate_base::meter::Meter] { add distribution read }
    items [quorate_base::seats, quorate::seats] { Admission Seat Seats affordable }
    items [quorate_base::seats::Admission] { ClientFull Full Granted }
    members [quorate_base::seats::Seats] { admit new }
    items [quorate_base::secret, quorate::secret] { Secret }
    items [quorate_base::sync, quorate::sync] { Mutex MutexGuard Notify PoisonError }
}
