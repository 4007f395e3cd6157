//! Lists every metric of the server with its name, kind, unit, labels, buckets, help text and the question that it
//! answers. The server registers its metrics from this list. docs/metrics.md, the dashboards and the alert rules are
//! generated from the list or checked against it.
//!
//! Invariants: every metric passes [`Metric::check`]; a server exports at most 700 series, or 750 if it is a member of
//! a replicated store, besides those of the queues that the user names.

use kvs_protocol::metric::Unit::{Bytes, Count, Flag, Info, Seconds, Timestamp};
pub use kvs_protocol::metric::{Kind, Metric, Unit};

type Labels = &'static [&'static str];

const fn counter(name: &'static str, unit: Unit, labels: Labels, help: &'static str, question: &'static str) -> Metric {
    Metric { name, kind: Kind::Counter, unit, labels, help, question }
}

const fn gauge(name: &'static str, unit: Unit, labels: Labels, help: &'static str, question: &'static str) -> Metric {
    Metric { name, kind: Kind::Gauge, unit, labels, help, question }
}

const fn histogram(
    name: &'static str,
    (unit, kind): (Unit, Kind),
    labels: Labels,
    help: &'static str,
    question: &'static str,
) -> Metric {
    Metric { name, kind, unit, labels, help, question }
}

/// Histogram buckets for the latency of requests and jobs, from 10 us to 5 s.
const LATENCY: (Unit, Kind) = (Seconds, Kind::Histogram { first: 10e-6, factor: 2.0, count: 20 });
/// Histogram buckets for the latency of a disk, from 50 us to 7 s.
const DISK: (Unit, Kind) = (Seconds, Kind::Histogram { first: 50e-6, factor: 2.0, count: 18 });
/// Histogram buckets for the duration of a compaction, from 10 ms to 5 min.
const COMPACTION: (Unit, Kind) = (Seconds, Kind::Histogram { first: 10e-3, factor: 2.0, count: 16 });
/// Histogram buckets for the delay of timers, from 12.5 ms to 400 ms. With enough CPU time, nearly all delays are in
/// the first bucket.
const DELAY: (Unit, Kind) = (Seconds, Kind::Histogram { first: 0.0125, factor: 2.0, count: 6 });
/// Histogram buckets for the number of records in one commit group, from 1 to 1,024.
const GROUP: (Unit, Kind) = (Count, Kind::Histogram { first: 1.0, factor: 2.0, count: 11 });

/// Declares a constant for each metric, and the list `ALL`.
macro_rules! catalogue {
    ($($name:ident = $metric:expr;)+) => {
        $(pub(crate) const $name: Metric = $metric;)+

        /// All metrics, in documentation order. Excludes the `process_*` metrics, which come from the operating system.
        pub const ALL: &[Metric] = &[$($name),+];
    };
}

catalogue! {
    REQUESTS = counter("kvs_requests_total", Count, &["op", "outcome"],
        "Completed requests, by operation and outcome: ok, refused (the client must act) or failed (server error).",
        "How many requests arrive, and how many of them fail?");
    REQUEST_ERRORS = counter("kvs_request_errors_total", Count, &["code"],
        "Error responses, by error code.",
        "Which errors do clients receive?");
    REQUEST_DURATION = histogram("kvs_request_duration_seconds", LATENCY, &["op"],
        "Time from decoding a request to encoding its response, by operation. Time spent waiting for the client to read earlier responses is excluded. The operation other covers requests that access no key.",
        "How long does the server take for a request?");
    LONGEST_WAIT = gauge("kvs_request_longest_wait_seconds", Seconds, &[],
        "Age of the oldest pending request. Blocked clients, and requests whose duration grows with the size of the store, are excluded.",
        "Does a request hang?");
    READS = counter("kvs_reads_total", Count, &["result"],
        "Completed get requests, by hit (the key has a value) or miss.",
        "How many reads find a value?");
    LIMIT_REFUSALS = counter("kvs_limit_refusals_total", Count, &["limit"],
        "Requests that exceeded a limit, by the setting that raises it: maxValueBytes, maxChangeBytes, maxScriptMs or other.",
        "Which limit stops an application?");
    CROSS_SLOT_REQUESTS = counter("kvs_cross_slot_requests_total", Count, &[],
        "Redis requests whose keys were in several slots. Only a server with shards.count counts them.",
        "Would a store with several shards refuse requests of the application?");
    SLOW_REQUESTS = counter("kvs_slow_requests_total", Count, &[],
        "Requests that took longer than limits.slowRequestMs. The request info slowlog lists the latest ones.",
        "Are there slow requests to look up in the slow log?");
    FRAMES = counter("kvs_frames_received_total", Count, &["protocol"],
        "Complete requests received, by protocol, including malformed ones.",
        "Which protocol do clients use?");

    CONNECTIONS = gauge("kvs_connections", Count, &["listener"],
        "Open connections.", "How many clients are connected?");
    CONNECTION_LIMIT = gauge("kvs_connection_limit", Count, &["listener"],
        "Maximum number of open connections. It is lower than configured if the limit of open files is too low. Beyond it, new clients wait in the listen backlog; on the admin port, the oldest connection is closed instead.",
        "How many more clients can connect?");
    CONNECTIONS_ACCEPTED = counter("kvs_connections_accepted_total", Count, &["listener"],
        "Connections accepted.", "Do clients keep reconnecting?");
    CONNECTIONS_CLOSED = counter("kvs_connections_closed_total", Count, &["listener", "reason"],
        "Connections closed, by reason.", "Why are connections closed?");
    ACCEPT_ERRORS = counter("kvs_accept_errors_total", Count, &["listener"],
        "Connections that could not be accepted, for example because no file descriptor was free.", "Can clients connect at all?");
    RECEIVED_BYTES = counter("kvs_network_received_bytes_total", Bytes, &["listener"],
        "Bytes read from clients.", "How much do clients send?");
    SENT_BYTES = counter("kvs_network_sent_bytes_total", Bytes, &["listener"],
        "Bytes written to clients.", "How much do clients receive?");
    TLS_HANDSHAKES = counter("kvs_tls_handshakes_total", Count, &["result"],
        "TLS handshakes, by result: ok or error. A client that does not use TLS counts as an error, unless tls.allowPlain is set. A client that disconnects without sending anything is not counted.",
        "Do TLS handshakes succeed?");
    TLS_PLAIN_CONNECTIONS = gauge("kvs_tls_plain_connections", Count, &[],
        "Open connections without TLS that tls.allowPlain has admitted.",
        "Have all clients moved to TLS?");
    TLS_CERTIFICATE_EXPIRY = gauge("kvs_tls_certificate_expiry_timestamp_seconds", Timestamp, &[],
        "First expiry among the server's certificate and the CAs in its chain, except cross-signatures, in seconds since 1970; 0 without TLS.",
        "When must the certificate be renewed?");
    TLS_CERTIFICATE_START = gauge("kvs_tls_certificate_start_timestamp_seconds", Timestamp, &[],
        "Start of validity of the certificate that kvs_tls_certificate_expiry_timestamp_seconds describes, in seconds since 1970; 0 without TLS.",
        "How long is the certificate valid in total?");
    AUTH_FAILURES = counter("kvs_auth_failures_total", Count, &[],
        "Authentication attempts with an unknown token.", "Is a client guessing tokens?");
    AUTH_REFUSALS = counter("kvs_auth_refused_requests_total", Count, &[],
        "Requests refused because the client is not authenticated or lacks a role.", "Does a client lack a permission that it needs?");
    CONFIG_RELOAD_SUCCESSFUL = gauge("kvs_config_last_reload_successful", Flag, &[],
        "1 if the last reload of configuration, certificates and tokens succeeded.",
        "Does the server use the latest configuration?");
    CONFIG_RELOAD_SUCCESS_TIME = gauge("kvs_config_last_reload_success_timestamp_seconds", Timestamp, &[],
        "Time of the last successful reload of configuration, certificates or tokens, in seconds since 1970.",
        "Since when is the current configuration in use?");
    IN_FLIGHT_BYTES = gauge("kvs_in_flight_bytes", Bytes, &[],
        "Memory reserved for large requests and responses, beyond the small buffer of each connection.",
        "How much memory do large requests take?");
    IN_FLIGHT_LIMIT = gauge("kvs_in_flight_limit_bytes", Bytes, &[],
        "Limit of kvs_in_flight_bytes. Beyond it, Redis commands wait, and JSON requests fail with the error busy.", "How much memory is left for large requests?");

    BLOCKED_CLIENTS = gauge("kvs_blocked_clients", Count, &[],
        "Clients that wait in a blocking command, such as BLPOP.", "How many workers wait for a job?");
    SUBSCRIBERS = gauge("kvs_subscribers", Count, &[],
        "Clients that have subscribed to a channel or a pattern.", "How many clients wait for messages?");
    WATCHERS = gauge("kvs_watchers", Count, &[],
        "Clients that receive changes through the request watch.", "How many clients follow the changes?");
    MESSAGES = counter("kvs_messages_total", Count, &["event"],
        "Messages, by event: published (through any member) or delivered (queued for a subscriber of this server, including keyspace notifications).",
        "How many messages are published, and how many copies does the server send?");

    POOL_WORKERS = gauge("kvs_pool_workers", Count, &["pool"],
        "Threads of the pool; 0 for the pool inline, which has no threads of its own.", "How many jobs can run at once?");
    POOL_BUSY_WORKERS = gauge("kvs_pool_busy_workers", Count, &["pool"],
        "Jobs that are running.", "How many workers are busy?");
    POOL_BUSY_SECONDS = counter("kvs_pool_busy_seconds_total", Seconds, &["pool"],
        "Total running time of jobs. Its rate divided by kvs_pool_workers is the utilisation.", "How much of the pool is used?");
    POOL_QUEUED_JOBS = gauge("kvs_pool_queued_jobs", Count, &["pool"],
        "Jobs in the queue of the pool.", "Is the pool overloaded?");
    POOL_QUEUE_CAPACITY = gauge("kvs_pool_queue_capacity_jobs", Count, &["pool"],
        "Maximum number of queued jobs; 0 for the pool inline.", "How many jobs can queue before the pool refuses work?");
    POOL_JOBS = counter("kvs_pool_jobs_total", Count, &["pool", "result"],
        "Finished jobs, by result: ok or panicked.", "How many batches of requests run, and do any of them panic?");
    POOL_REJECTED_JOBS = counter("kvs_pool_rejected_jobs_total", Count, &["pool"],
        "Jobs whose requests failed with the error busy, because the pool stayed full during 200 ms of retries.", "Is work refused?");
    POOL_WAIT = histogram("kvs_pool_wait_duration_seconds", LATENCY, &["pool"],
        "Time that a job spent in the queue.", "How long do requests wait for a worker?");
    POOL_RUN = histogram("kvs_pool_job_duration_seconds", LATENCY, &["pool"],
        "Running time of a job.", "How long does a batch of requests occupy a worker?");
    TIMER_DELAY = histogram("kvs_timer_delay_seconds", DELAY, &[],
        "Delay of timers on the threads that serve clients. A request waits about as long before the server reads it.",
        "Does the server get enough CPU time?");

    COMPACTION_RUNS = counter("kvs_compaction_runs_total", Count, &["result"],
        "Finished compactions, by result: ok or error.", "Do compactions succeed?");
    COMPACTION_DURATION = histogram("kvs_compaction_duration_seconds", COMPACTION, &[],
        "Duration of a compaction.", "How long does a compaction take?");
    COMPACTION_IN_PROGRESS = gauge("kvs_compaction_in_progress", Flag, &[],
        "1 while a compaction runs.", "Does a compaction load the disk at the moment?");
    COMPACTION_READ_BYTES = counter("kvs_compaction_read_bytes_total", Bytes, &[],
        "Bytes read by compactions.", "How much does compaction read?");
    COMPACTION_WRITTEN_BYTES = counter("kvs_compaction_written_bytes_total", Bytes, &[],
        "Bytes written by compactions.", "How high is the write amplification?");
    COMPACTION_RECLAIMED_BYTES = counter("kvs_compaction_reclaimed_bytes_total", Bytes, &[],
        "Disk space that compactions reclaimed.", "How much space does compaction free?");
    COMPACTION_BACKLOG_BYTES = gauge("kvs_compaction_backlog_bytes", Bytes, &[],
        "Reclaimable bytes above the threshold that starts a compaction.", "Does compaction keep up?");
    COMPACTION_THROTTLED = counter("kvs_compaction_throttled_seconds_total", Seconds, &[],
        "Time that compactions were paused by their rate limit.", "Does the rate limit slow compaction down?");
    COMPACTION_SUCCESS_TIME = gauge("kvs_compaction_last_success_timestamp_seconds", Timestamp, &[],
        "Time of the last successful compaction, in seconds since 1970; 0 before the first one.",
        "When did the last compaction succeed?");

    ENGINE_KEYS = gauge("kvs_engine_keys", Count, &[],
        "Keys in all databases. Not available with the engine sled.", "How many keys does the store have?");
    ENGINE_KEYS_BY_TYPE = gauge("kvs_engine_keys_by_type", Count, &["type"],
        "Keys in all databases, by type. In a large database, the numbers are estimates from a sample of 256 keys. Not available with the engine sled.",
        "Which types of keys does the store have?");
    TRASH_RECORDS = gauge("kvs_trash_records", Count, &[],
        "Removed collections, and parts of them, whose pages wait to be freed. With the engine sled, the count stops at 10,000.",
        "Does the space of removed collections return?");
    EXPIRED_KEYS = counter("kvs_expired_keys_total", Count, &[],
        "Keys that were removed because they had expired.", "How many keys expire?");
    EXPIRED_FIELDS = counter("kvs_expired_fields_total", Count, &[],
        "Fields of hashes that were removed because they had expired. Every member counts each field.",
        "How many fields expire?");
    EVICTED_KEYS = counter("kvs_evicted_keys_total", Count, &[],
        "Keys of the cache that were removed because the volume or the memory ran short. Every member counts each key.",
        "Is the cache larger than the store?");
    ENGINE_LOG_BYTES = gauge("kvs_engine_log_bytes", Bytes, &["kind"],
        "Bytes of the log, by kind: live (current values) or dead (reclaimable by compaction).",
        "How much of the log is current data?");
    ENGINE_DISK_BYTES = gauge("kvs_engine_disk_bytes", Bytes, &[],
        "Size of the engine's files, including preallocated space.", "How much of the volume does the store use?");
    ENGINE_DISK_CAPACITY_BYTES = gauge("kvs_engine_disk_capacity_bytes", Bytes, &[],
        "Size of the file system that holds the data; 0 if unknown.", "How large is the volume?");
    ENGINE_DISK_AVAILABLE_BYTES = gauge("kvs_engine_disk_available_bytes", Bytes, &[],
        "Free space of the file system that holds the data.", "How long until the volume is full?");
    ENGINE_SEGMENTS = gauge("kvs_engine_segments", Count, &[], "Files of the log.", "How many files does the log have?");
    ENGINE_DAMAGED_SEGMENTS = gauge("kvs_engine_damaged_segments", Count, &[],
        "Log files that the scrub or a compaction found damaged or unreadable since the store was opened.",
        "Is data damaged that no client has read yet?");
    ENGINE_LAST_SCRUB_TIME = gauge("kvs_engine_last_scrub_timestamp_seconds", Timestamp, &[],
        "Time when the scrub last completed a pass over all data, in seconds since 1970; 0 until the first pass after the start ends.",
        "When was all data last checked for damage?");
    ENGINE_MISSING_FILES = gauge("kvs_engine_missing_files", Count, &[],
        "Open data files that another program removed, replaced or truncated, and without which the next start fails. A moved or removed data directory counts as one file.",
        "Will the next start fail?");
    ENGINE_INDEX_BYTES = gauge("kvs_engine_index_memory_bytes", Bytes, &[],
        "Memory used by the index.", "How much memory do the keys use?");
    ENGINE_COLLECTION_BYTES = gauge("kvs_engine_collection_memory_bytes", Bytes, &["kind"],
        "Memory used by large collections: `nodes` are cached pages, and `journals` are recent changes that a restart or a failover must read again.",
        "How much memory do large collections use?");
    ENGINE_HOT_KEY_BYTES = gauge("kvs_engine_hot_key_memory_bytes", Bytes, &[],
        "Memory used by the decoded copies of keys that are read often.", "How much memory do hot keys use?");
    ENGINE_READ_ONLY = gauge("kvs_engine_read_only", Flag, &[],
        "1 while the store is read-only because the volume is full.", "Are writes refused?");
    ENGINE_POISONED = gauge("kvs_engine_poisoned", Flag, &[],
        "1 after a failed write or fsync. The store then acknowledges no further writes, and the server exits.",
        "Did the disk fail?");
    ENGINE_CHECKPOINTS = counter("kvs_engine_checkpoints_total", Count, &[],
        "Checkpoints of the index written.", "Will the next start be fast?");
    ENGINE_OPEN_DURATION = gauge("kvs_engine_open_duration_seconds", Seconds, &[],
        "Time that it took to open the store.", "How long does a restart take?");
    ENGINE_REPLAYED_BYTES = gauge("kvs_engine_replayed_bytes", Bytes, &[],
        "Bytes of the log that were replayed to build the index when the store was opened.",
        "Why was the last start slow?");
    ENGINE_TORN_BYTES = gauge("kvs_engine_torn_bytes", Bytes, &[],
        "Bytes of an incomplete write that were discarded when the store was opened.",
        "Was the server interrupted during a write?");
    LAST_FAILURE_TIME = gauge("kvs_last_failure_timestamp_seconds", Timestamp, &[],
        "Time when a server last exited because of a storage failure in this data directory, in seconds since 1970; 0 if that never happened.",
        "Did a disk failure cause the last restart?");

    WAL_APPEND_DURATION = histogram("kvs_wal_append_duration_seconds", DISK, &[],
        "Time to write a group of records to the log file, before the fsync.",
        "Are writes to the page cache slow?");
    WAL_FSYNC_DURATION = histogram("kvs_wal_fsync_duration_seconds", DISK, &[],
        "Duration of an fsync of the log.", "How long does the disk take to make writes durable?");
    WAL_FSYNCS = counter("kvs_wal_fsyncs_total", Count, &[], "Fsyncs of the log.", "How many fsyncs does the disk handle?");
    WAL_GROUP_RECORDS = histogram("kvs_wal_group_commit_records", GROUP, &[],
        "Records made durable by one fsync.", "How many writes share an fsync?");
    WAL_WRITTEN_BYTES = counter("kvs_wal_written_bytes_total", Bytes, &[],
        "Bytes appended to the log.", "How much is written?");
    WAL_STALLS = counter("kvs_wal_stall_seconds_total", Seconds, &[],
        "Time that writers waited for space in the log's queue or for a new segment.",
        "Do writes arrive faster than the disk can handle?");

    REPLICATION_MEMBERS = gauge("kvs_replication_members", Count, &[],
        "Members that vote, according to this member. Only servers that replicate their data have the metrics kvs_replication_*.",
        "How many members does the store have?");
    REPLICATION_LEADER = gauge("kvs_replication_leader", Flag, &[],
        "1 while this member acts as the leader.", "Which member leads?");
    REPLICATION_DAMAGED_MEMBERS = gauge("kvs_replication_damaged_members", Count, &[],
        "Members that have found damage and need a new copy. A member that is down counts as it has reported last.",
        "How many copies of the data are damaged?");
    REPLICATION_SPARE_MEMBERS = gauge("kvs_replication_spare_members", Count, &[],
        "Members that may still fail before the store stops. Only the leader has this metric.",
        "How many members can the store lose?");
    REPLICATION_MISSING_ENTRIES = gauge("kvs_replication_missing_entries", Count, &["member"],
        "Log entries that another member lacks, by the name of its pod or its address. Only the leader has this metric.",
        "Which member is behind the others?");
    REPLICATION_ELECTIONS = counter("kvs_replication_elections_total", Count, &[],
        "Elections that this member has seen, including planned transfers of the leadership.", "Is the leader stable?");
    REPLICATION_FAILED_PROPOSALS = counter("kvs_replication_failed_proposals_total", Count, &[],
        "Batches of this member's requests that failed with no_leader or outcome_unknown.", "Do requests fail because of the replication?");
    REPLICATION_COMMIT_DURATION = histogram("kvs_replication_commit_duration_seconds", DISK, &[],
        "Time from proposing a log entry until a majority has it and the leader has applied it. Only a leader adds samples.",
        "How long does a write wait for the other members?");
    REPLICATION_ROUND_TRIP = gauge("kvs_replication_round_trip_seconds", Seconds, &["member"],
        "Shortest round trip to another member in about the last second. It is missing while that member does not respond.",
        "How far away are the other members?");
    REPLICATION_CLOCK_OFFSET = gauge("kvs_replication_clock_offset_seconds", Seconds, &["member"],
        "The clock of another member's machine minus the clock of this machine.", "Are the clocks of the members synchronized?");

    QUEUE_LENGTH = gauge("kvs_queue_length", Count, &["db", "key"],
        "Elements of a key that the setting queues names, or of all other queues with a library's usual name or a name in redeliver. Only a single server, or the leader that serves the key, has the metrics kvs_queue_* of a key.",
        "How many jobs wait?");
    QUEUE_OLDEST_JOB_AGE = gauge("kvs_queue_oldest_job_age_seconds", Seconds, &["db", "key"],
        "Time for which the oldest job of a queue has waited at least: it counts while jobs wait and none is taken. Scheduled jobs don't count.",
        "Are jobs late?");
    QUEUE_GROUP_LAG = gauge("kvs_queue_group_lag_entries", Count, &["db", "key", "group"],
        "Entries of a stream that were not yet delivered to a consumer group.", "Do the consumers keep up?");
    QUEUE_GROUP_PENDING = gauge("kvs_queue_group_pending_entries", Count, &["db", "key", "group"],
        "Entries of a stream that a consumer group has received, but not acknowledged.", "Do the consumers finish their entries?");
    QUEUE_HELD = gauge("kvs_queue_held_jobs", Count, &["db", "key"],
        "Jobs that were popped, and are not yet confirmed. The label key is a name in the setting redeliver, the usual name of a library's queues, or * for all other queues.",
        "How many jobs are on their way to a worker?");
    QUEUE_RETURNED = counter("kvs_queue_returned_jobs_total", Count, &["db", "key"],
        "Held jobs that have returned to their queue since the start of this server.",
        "How many jobs may have run twice?");
    QUEUE_ABANDONED = gauge("kvs_queue_abandoned_jobs", Count, &["db", "key"],
        "Jobs that no longer return, and wait in {KEY}:abandoned.", "Does a job end its workers?");
    QUEUE_PROTECTED = counter("kvs_queue_protected_pops_total", Count, &["db", "key"],
        "Jobs that clients of this server have popped with a hold. Every member has this metric.",
        "Are the jobs of each queue protected?");
    QUEUE_UNHELD = counter("kvs_queue_unheld_jobs_total", Count, &[],
        "Jobs that clients of this server have popped without their hold: it did not fit, or its key has another type.",
        "Could a fault have lost jobs?");

    ARCHIVE_TIMESTAMP = gauge("kvs_archive_timestamp_seconds", Timestamp, &[],
        "Latest time to which the archive can restore the store; 0 before its first base. Only members of a store with an archive have the metrics kvs_archive_*.",
        "How many writes would be lost with all members?");
    ARCHIVE_START_TIMESTAMP = gauge("kvs_archive_start_timestamp_seconds", Timestamp, &[],
        "Earliest time to which the archive can restore the store; 0 before its first base.", "How far back can I go?");
    ARCHIVE_GAPS = gauge("kvs_archive_gaps", Count, &[],
        "Places where the archive lacks entries of the running groups.", "Are there times to which I can't go back?");
    ARCHIVE_GAP_TIMESTAMP = gauge("kvs_archive_gap_timestamp_seconds", Timestamp, &[],
        "End of the last gap of the archive; 0 without a gap.", "Is the gap new?");

    SHARD_SLOTS = gauge("kvs_shard_slots", Count, &["shard"],
        "Slots that this server's shard serves, of 16,384. Only servers with shards have the metrics kvs_shard_*, and the label is always the number of their own shard.",
        "Which part of the store does this shard hold?");
    SHARD_SLOTS_WITHOUT_OWNER = gauge("kvs_shard_slots_without_owner", Count, &["shard"],
        "Slots of the store whose shard does not respond to shard 0, or has lost them. The value does not change while shard 0 has no leader.",
        "Are some keys unavailable?");
    SHARD_SLOTS_TO_MOVE = gauge("kvs_shard_slots_to_move", Count, &["shard"],
        "Slots of the store that still need another owner.", "How far is the store from its number of shards?");
    SHARD_RESHARDING = gauge("kvs_shard_resharding", Flag, &["shard"],
        "1 until each shard of the store has its share of the slots, and the last move has ended.", "Is the number of shards changing?");
    SHARD_RESHARDING_BLOCKED = gauge("kvs_shard_resharding_blocked", Flag, &["shard"],
        "1 while slots must move, and shard 0 reports a problem. /status has its text.", "Does the change of the shards need an administrator?");
    SHARD_COPIED_RECORDS = gauge("kvs_shard_copied_records", Count, &["shard"],
        "Records that this server has sent to another shard in the current move; 0 unless it is the leader of the source.",
        "Does the move make progress?");

    READY = gauge("kvs_ready", Flag, &[], "1 while the server accepts requests and none of its data files is missing. A member of a replicated store must also be in its group, and have had a leader in the last 5 s.", "Is the server ready?");
    DRAINING = gauge("kvs_draining", Flag, &[], "1 while the server is shutting down.", "Is the server shutting down?");
    LOG_LINES_LOST = counter("kvs_log_lines_lost_total", Count, &[],
        "Lines of the server's log that were dropped because its output was not read fast enough.", "Does the log collector keep up?");
    BUILD_INFO = gauge("kvs_build_info", Info, &["version"],
        "Always 1; the label has the version of the server.", "Which versions are running?");
    SERVER_INFO = gauge("kvs_server_info", Info, &["engine", "pool", "sync"],
        "Always 1; the labels have the engine, thread pool and sync policy.", "Which engine, thread pool and sync policy does the server use?");
}
