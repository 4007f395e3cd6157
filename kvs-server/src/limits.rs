//! Defines every limit of the server, with its unit and reason. Beyond a limit, a client gets an error with a code, or
//! its connection is closed. Every wait and every use of memory has a limit.

use std::time::Duration;

use kvs_protocol::limits::{MAX_KEY_BYTES, max_frame_bytes};

use crate::pool::DEFAULT_QUEUE_JOBS;

/// Maximum number of client connections. At the limit, a new client replaces a connection that has sent no request. If
/// there is no such connection, the client waits in the listen backlog. 10,000 idle connections take about 100 MB.
pub const MAX_CONNECTIONS: usize = 10_000;
/// This many clients can connect even if the memory is used up, so that keys can still be removed.
pub(crate) const GRANTED_CONNECTIONS: i64 = 256;
/// How long a client may take to send its first request, including the TLS handshake and authentication. This deadline
/// applies only while another client waits for a connection slot.
pub const SILENT_DEADLINE: Duration = Duration::from_secs(1);
/// How often the listener checks for an expired [`SILENT_DEADLINE`] while a client waits for a slot.
pub(crate) const PLACE_RETRY: Duration = Duration::from_millis(50);
/// Maximum number of clients that wait in the system's backlog until the server accepts them. The system may allow
/// fewer.
pub(crate) const LISTEN_BACKLOG: u32 = 4096;
/// Size of the kernel's send buffer for one client, in bytes. The kernel doubles this value for its own bookkeeping. By
/// default, the kernel would keep several megabytes for each client that reads nothing, and a few hundred such clients
/// would use all memory of the machine.
pub(crate) const SEND_BUFFER_BYTES: u32 = 128 * 1024;
/// If the send buffer holds more unsent bytes than this, the socket accepts no more responses (`TCP_NOTSENT_LOWAT`). By
/// default, the kernel would keep six times as much for a client that reads nothing.
pub(crate) const UNSENT_BYTES: u32 = 32 * 1024;
/// Size of the kernel's receive buffer for one client, in bytes. The kernel doubles this value for its own bookkeeping.
/// By default, the kernel keeps megabytes for each client that has once sent data quickly. This memory is outside of
/// the server's own limits, but counts as memory of the pod.
pub(crate) const RECEIVE_BUFFER_BYTES: u32 = 128 * 1024;
/// Maximum number of admin connections: enough for Prometheus, the probes and a few users.
pub const MAX_ADMIN_CONNECTIONS: usize = 64;
/// Maximum number of pending requests per connection. This many requests keep the thread pool and the engine busy, and
/// the limit bounds how long one client can delay the others.
pub const MAX_PIPELINE_REQUESTS: usize = 1024;
/// Maximum size of the keys and values in a connection's pending requests, in bytes. The request that crosses this
/// limit is still accepted, so that even a request of the maximum size can run.
pub const MAX_PIPELINE_BYTES: usize = 1024 * 1024;
/// Replaces both limits for commands that begin or end subscriptions. About 30,000 of them fit. Celery sends one for
/// each task of a group, and its next subscription must not wait for them.
pub(crate) const MAX_SUBSCRIBING_BYTES: usize = 16 * 1024 * 1024;
/// If a connection has more bytes of unread responses than this, its requests wait. The response that crosses this
/// limit is still accepted.
pub const MAX_OUTPUT_BYTES: usize = 1024 * 1024;
/// Maximum input that a connection buffers while its unread responses exceed [`MAX_OUTPUT_BYTES`], in bytes. Many
/// clients write a whole pipeline before they read the first response. When this buffer is full, the server runs the
/// buffered requests. Their responses may then grow to the size that [`UNREAD_SHARE`] defines.
pub const READ_AHEAD_BYTES: usize = 4 * 1024 * 1024;
/// While a client continues to send requests, its unread responses may use `limits.inFlightBytes / UNREAD_SHARE` bytes.
/// Above that size, the server stops reading from the connection. If the client then reads nothing for
/// [`UNTAKEN_DEADLINE`], the connection is closed with an error.
pub const UNREAD_SHARE: usize = 4;
/// After a connection has written this many bytes of values, it yields its thread to other connections. The value that
/// crosses this limit is still sent. Reading, encoding and sending this many bytes blocks the thread's other clients
/// for a few hundred microseconds.
pub(crate) const TURN_BYTES: usize = 128 * 1024;
/// Time after which a connection or a job yields its thread. [`TURN_BYTES`] alone is not enough, because empty lines
/// and requests such as `exists` take time without producing values. A running request is never interrupted.
pub(crate) const TURN_TIME: Duration = Duration::from_millis(1);
/// A connection that always has input also yields after this many requests. Valkey runs about as many from one read.
pub(crate) const TURN_REQUESTS: u64 = 256;
/// The next part of a backup waits while the connection has more bytes of unread output than this.
pub(crate) const STREAM_OUTPUT_BYTES: usize = 128 * 1024;
/// Maximum number of backup parts that are queued between the thread that reads the store and the connection. Each part
/// has at most 48 KiB.
pub(crate) const STREAM_PARTS: usize = 4;
/// Maximum number of concurrent backups. Each one needs a thread, and reads the whole store.
pub(crate) const MAX_BACKUPS: usize = 1;
/// Maximum number of concurrent requests for the Raft log. Each one needs a thread.
pub(crate) const MAX_LOG_READERS: usize = 4;
/// How long a flush waits for another one of its database. Parallel tests often flush at the same moment. If it waited
/// longer, its client could time out and set new keys, which the delayed flush would then remove.
pub const CLEAR_PATIENCE: Duration = Duration::from_secs(1);
/// The number of threads for requests that scan the store (`scan`, `count`). Unlike the pool's threads and the
/// socket threads, these threads may wait for the disk. With two threads, one long scan does not delay all other scans.
pub(crate) const SLOW_THREADS: u32 = 2;
/// The number of threads that wait for records which are not in the page cache. Each waits for a batch of reads. With
/// more threads, the batches stay small, and a read costs more CPU time.
pub(crate) const DISK_THREADS: u32 = 6;
/// How often a request waits for a page of a collection. It then reads the other pages itself, so it ends even if the
/// pages do not fit into memory together.
pub(crate) const MAX_PAGE_WAITS: u8 = 16;
/// Maximum number of jobs that wait for one of the [`SLOW_THREADS`], at most one per connection. Beyond this, requests
/// fail with the error `busy`.
pub(crate) const SLOW_QUEUE_JOBS: usize = 1024;
/// Maximum total size of the keys in one page of the RESP command SCAN, in bytes. The server matches the keys against
/// the pattern while it encodes the response. Matching takes one step per byte, so this limit bounds its time.
pub(crate) const NUMBERED_PAGE_BYTES: usize = 64 * 1024;
/// Maximum size of the result of the RESP command KEYS, in bytes. It is that of any reply.
pub const KEYS_BYTES: usize = kvs_commands::limits::KEYS_BYTES;
/// Maximum total size of the keys that a connection watches for its next transaction, in bytes. This is enough for one
/// key of the maximum size.
pub const WATCHED_BYTES: usize = 80 * 1024;
/// The writes of a key are recorded for at least this long after its last `WATCH`, and for at most twice as long.
pub(crate) const WATCH_LIFETIME: Duration = Duration::from_secs(300);
/// Maximum number of scan cursors that the server stores for engines whose own cursors are not numbers. The oldest one
/// expires first.
pub const MAX_NUMBERED_CURSORS: usize = 1024;
/// Memory that a connection may use without a reservation, in bytes. Idle connections and those with small requests
/// stay below this allowance.
pub(crate) const CONNECTION_ALLOWANCE_BYTES: usize = 16 * 1024;
/// The memory that the account sets aside for each connection: its allowance, and the kernel's record of its socket.
pub(crate) const CONNECTION_LOAN_BYTES: usize = CONNECTION_ALLOWANCE_BYTES + 4 * 1024;
/// While the memory pool is full, this limit applies to each connection's pending requests, queued values and unread
/// responses. About 30 small requests fit, and their responses share one write to the socket. If each response
/// needed its own write, 200 stalled readers would occupy a CPU core.
pub(crate) const FULL_POOL_BATCH_BYTES: usize = CONNECTION_ALLOWANCE_BYTES / 2;
/// Memory that all connections together may use beyond their allowances, in bytes. This memory is called the *bytes in
/// flight*. The value is a quarter of a small pod's memory.
pub(crate) const MIN_IN_FLIGHT_BYTES: usize = 64 * 1024 * 1024;
/// Reservations up to this size, in bytes, may fill the memory pool to `1.25 * limits.inFlightBytes`. Small requests
/// therefore run even if a few stalled readers have exhausted the pool.
pub(crate) const SMALL_SHARE_BYTES: usize = 64 * 1024;
/// `limits.inFlightBytes` must be large enough for this many requests of the maximum size.
const IN_FLIGHT_FRAMES: usize = 2;

/// Maximum time between the first and the last byte of a request. The server extends this deadline by
/// `request size / SLOWEST_RATE_BYTES` seconds.
pub const FRAME_DEADLINE: Duration = Duration::from_secs(10);
/// Maximum time for a client to read completed responses. The server extends this deadline by
/// `unread bytes / SLOWEST_RATE_BYTES` seconds. The deadline is long, because some programs send a pipeline and do
/// other work before they read.
pub const WRITE_DEADLINE: Duration = Duration::from_secs(300);
/// The shorter write deadline under memory pressure. It applies in two cases:
/// * the client's unread responses have reached the size that [`UNREAD_SHARE`] defines;
/// * the memory pool is nearly full, and the client uses memory from the pool. The server then adds up to 2 s.
pub const UNTAKEN_DEADLINE: Duration = Duration::from_secs(10);
/// While memory is short, how often a connection with unread responses checks how full the memory pool is.
pub(crate) const UNTAKEN_RETRY: Duration = Duration::from_secs(1);
/// While the memory pool is full, a subscriber that reads nothing for this long is disconnected.
pub(crate) const STALLED_SUBSCRIBER: Duration = Duration::from_secs(3);
/// A subscriber's output gets this many bytes of messages at once. They fit into [`CONNECTION_ALLOWANCE_BYTES`].
pub(crate) const MESSAGE_OUTPUT_BYTES: usize = 8 * 1024;
/// A write waits at most this long for the eviction of the cache. It then runs, and may be refused.
pub(crate) const EVICTION_DEADLINE: Duration = Duration::from_secs(10);
/// Minimum transfer rate for large requests and responses, in bytes per second. Without a minimum, a slow client could
/// occupy memory forever.
pub(crate) const SLOWEST_RATE_BYTES: usize = 256 * 1024;
/// A client that sends no request for this long is disconnected. Zero disables the limit. Zero is the default, because
/// connection pools keep idle connections and fail when they use a closed one.
pub(crate) const IDLE_DEADLINE: Duration = Duration::ZERO;
/// The timer duration that is used if the idle limit is disabled. Tokio's timers have a maximum of two years.
pub(crate) const NO_IDLE_DEADLINE: Duration = Duration::from_secs(365 * 24 * 3600);
/// At the connection limit, the server may disconnect a client that has been idle this long, to admit a new client.
pub const IDLE_WHEN_FULL: Duration = Duration::from_secs(300);
/// TCP keepalive: the idle time before the first probe. It is shorter than the idle timeouts of common load balancers
/// and NAT gateways.
pub const KEEPALIVE_IDLE: Duration = Duration::from_secs(120);
/// TCP keepalive: the time between two probes.
pub(crate) const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(20);
/// TCP keepalive: the number of failed probes after which the connection is closed. A dead peer is found after 3
/// minutes.
pub(crate) const KEEPALIVE_PROBES: u32 = 3;
/// How long a connection waits for memory from the memory pool before it gets the error `busy`.
pub(crate) const IN_FLIGHT_DEADLINE: Duration = Duration::from_secs(1);
/// Replaces [`IN_FLIGHT_DEADLINE`] for the input of a Redis client, because its library does not retry. The wait
/// outlasts [`UNTAKEN_DEADLINE`], after which stalled readers have lost their memory.
pub(crate) const RESP_MEMORY_DEADLINE: Duration = Duration::from_secs(60);
/// How often a connection retries to reserve memory until [`IN_FLIGHT_DEADLINE`].
pub(crate) const IN_FLIGHT_RETRY: Duration = Duration::from_millis(20);
/// How long a connection waits for room in the thread pool's queue before its requests fail with the error `busy`. An
/// immediate error would not reduce the load: clients retry at once, and a refusal costs as much as running the
/// request.
pub(crate) const QUEUE_DEADLINE: Duration = Duration::from_millis(200);
/// How often a connection retries to queue its job until [`QUEUE_DEADLINE`]. A full queue drains in about this time.
pub(crate) const QUEUE_RETRY: Duration = Duration::from_millis(50);
/// How long the server reads from a connection after its last response. Closing a socket with unread input would reset
/// the connection, and the client could lose that response.
pub(crate) const LINGER_DEADLINE: Duration = Duration::from_millis(500);
/// Maximum input that is discarded during [`LINGER_DEADLINE`], in bytes.
pub(crate) const LINGER_BYTES: usize = 16 * 1024 * 1024;

/// The first delay after a failed `accept`, for example because all file descriptors are in use. The delay doubles
/// after each failure, up to `ACCEPT_RETRY_LAST`.
pub(crate) const ACCEPT_RETRY_FIRST: Duration = Duration::from_millis(10);
/// The maximum delay after a failed `accept`. After the cause is gone, a new client is served within twice this time,
/// because the listen backlog is served first.
pub(crate) const ACCEPT_RETRY_LAST: Duration = Duration::from_millis(500);

/// How long a shutdown waits for pending requests. Kubernetes' grace period of 30 s must also cover closing the engine.
pub(crate) const DRAIN_DEADLINE: Duration = Duration::from_secs(15);
/// How long a shutdown waits for threads that are still in a system call.
pub(crate) const RUNTIME_END_DEADLINE: Duration = Duration::from_secs(1);
/// How long a server may take to send its last responses after its engine has failed. The server must exit within a
/// second.
pub const FATAL_DRAIN_DEADLINE: Duration = Duration::from_millis(300);
/// How often the server checks whether the engine has failed, in case no request reports the failure.
pub(crate) const FATAL_CHECK: Duration = Duration::from_millis(200);

/// How often the engine `kvs` verifies all its data. A second member is unlikely to be damaged within this time.
pub(crate) const SCRUB_INTERVAL: Duration = Duration::from_hours(24);

/// Maximum time for a client to authenticate, if authentication is required.
pub const AUTH_DEADLINE: Duration = Duration::from_secs(10);
/// Maximum request size for a client that has not authenticated yet, in bytes. This is enough to send a token of the
/// maximum length.
pub const UNAUTHENTICATED_FRAME_BYTES: usize = 16 * 1024;
/// The number of failed authentication attempts after which a connection is closed.
pub const MAX_FAILED_AUTHS: u32 = 3;
/// The delay before the response to a failed authentication attempt. Fuzzing builds use a short delay.
pub const FAILED_AUTH_DELAY: Duration = Duration::from_millis(if cfg!(fuzzing) { 1 } else { 500 });
/// Maximum time from accepting a connection to the end of its TLS handshake.
pub const HANDSHAKE_DEADLINE: Duration = Duration::from_secs(10);
/// Maximum number of bytes that a TLS client may send without completing a handshake message or producing data. The
/// limit is larger than the longest TLS record and any certificate chain. Without this limit, TLS would keep 64 KiB of
/// an incomplete message for each connection, outside of all other limits.
pub const TLS_UNREAD_BYTES: usize = 24 * 1024;
/// Maximum size of the encrypted responses that wait for a connection's socket, in bytes. This is one TLS record.
pub(crate) const TLS_BUFFER_BYTES: usize = 16 * 1024;
/// How often the server checks certificate and token files for changes. It applies a change only after two checks have
/// found the change. Otherwise the server could load a new certificate together with the old private key.
pub(crate) const FILE_CHECK: Duration = Duration::from_millis(500);
/// Maximum size of a configuration, certificate or token file, in bytes.
pub(crate) const MAX_FILE_BYTES: u64 = 1024 * 1024;

/// A request that takes at least this long is added to the slow log. The time is far longer than an fsync of a healthy
/// disk.
pub(crate) const SLOW_REQUEST: Duration = Duration::from_millis(50);

/// Maximum size of the log lines that wait to be written, in bytes: a few thousand lines. Further lines are dropped, so
/// that a blocked log output can't use up all memory. The batch that is currently being written can take up to the same
/// amount in addition.
pub(crate) const LOG_BACKLOG_BYTES: usize = 1024 * 1024;
/// How long the program waits at exit for pending log lines to be written.
pub(crate) const LOG_END_DEADLINE: Duration = Duration::from_secs(1);

/// Maximum size of the head of an admin request, in bytes.
pub(crate) const ADMIN_HEAD_BYTES: usize = 8 * 1024;
/// Maximum duration of an admin connection, from its acceptance until the client has read the only response.
pub(crate) const ADMIN_DEADLINE: Duration = Duration::from_secs(10);

/// The extra time that is added to the deadline for a request or a response of `bytes` bytes.
pub(crate) const fn transfer_time(bytes: usize) -> Duration {
    Duration::from_secs((bytes / SLOWEST_RATE_BYTES) as u64)
}

/// The configured limits of one server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Limits {
    /// Maximum number of open client connections.
    pub connections: usize,
    /// The longest request, in bytes. Derived from the maximum value size.
    pub frame_bytes: usize,
    /// Maximum number of pending requests of one connection.
    pub pipeline_requests: usize,
    /// Maximum size of the keys and values in the pending requests of one connection, in bytes.
    pub pipeline_bytes: usize,
    /// The size of a connection's unread responses, in bytes, above which its requests wait.
    pub output_bytes: usize,
    /// Memory that all connections together may use beyond their allowances, in bytes.
    pub in_flight_bytes: usize,
    /// Maximum number of jobs that wait for a worker of the pool.
    pub queue_jobs: usize,
    /// Maximum time for a client to send one request; see [`FRAME_DEADLINE`].
    pub frame_deadline: Duration,
    /// Maximum time for a client to read its responses; see [`WRITE_DEADLINE`].
    pub write_deadline: Duration,
    /// Maximum idle time of a client; see `IDLE_DEADLINE`. Zero disables the limit.
    pub idle_deadline: Duration,
    /// Maximum time for a client to authenticate; see `AUTH_DEADLINE`.
    pub auth_deadline: Duration,
    /// Maximum time for a TLS handshake; see `HANDSHAKE_DEADLINE`.
    pub handshake_deadline: Duration,
    /// Maximum time that a shutdown waits for pending requests; see `DRAIN_DEADLINE`.
    pub drain_deadline: Duration,
    /// A request that takes at least this long is added to the slow log; see `SLOW_REQUEST`.
    pub slow_request: Duration,
}

impl Limits {
    /// Maximum size of the unread responses of one connection, in bytes.
    pub(crate) fn unread_bytes(&self) -> usize {
        self.output_bytes.max(self.in_flight_bytes / UNREAD_SHARE)
    }

    /// The idle timeout, with zero (disabled) replaced by a very long duration that a timer accepts.
    pub(crate) const fn idle_time(&self) -> Duration {
        if self.idle_deadline.is_zero() { NO_IDLE_DEADLINE } else { self.idle_deadline }
    }

    /// The default limits for a server whose maximum value size is `max_value_bytes`.
    #[must_use]
    pub const fn for_values(max_value_bytes: usize) -> Self {
        let frame_bytes = max_frame_bytes(MAX_KEY_BYTES, max_value_bytes);
        let frames = frame_bytes * IN_FLIGHT_FRAMES;
        let in_flight_bytes = if frames > MIN_IN_FLIGHT_BYTES { frames } else { MIN_IN_FLIGHT_BYTES };
        Self {
            connections: MAX_CONNECTIONS,
            frame_bytes,
            pipeline_requests: MAX_PIPELINE_REQUESTS,
            pipeline_bytes: MAX_PIPELINE_BYTES,
            output_bytes: MAX_OUTPUT_BYTES,
            in_flight_bytes,
            queue_jobs: DEFAULT_QUEUE_JOBS,
            frame_deadline: FRAME_DEADLINE,
            write_deadline: WRITE_DEADLINE,
            idle_deadline: IDLE_DEADLINE,
            auth_deadline: AUTH_DEADLINE,
            handshake_deadline: HANDSHAKE_DEADLINE,
            drain_deadline: DRAIN_DEADLINE,
            slow_request: SLOW_REQUEST,
        }
    }
}

#[cfg(test)]
mod tests {
    use kvs_protocol::limits as wire;

    #[test]
    fn wire_and_engine_agree_on_sizes() {
        assert_eq!(wire::MAX_KEY_BYTES, kvs_engine::limits::MAX_KEY_BYTES);
        assert_eq!(wire::DEFAULT_MAX_VALUE_BYTES, kvs_engine::limits::DEFAULT_MAX_VALUE_BYTES);
        assert_eq!(wire::MAX_BATCH_CHANGES, kvs_engine::limits::MAX_BATCH_OPERATIONS);
        assert_eq!(wire::MAX_TRANSACTION_KEYS, kvs_engine::limits::MAX_TRANSACTION_OPERATIONS);
        assert_eq!(wire::MAX_TRANSACTION_BYTES, kvs_engine::limits::MAX_BATCH_BYTES);
        assert_eq!(wire::HIGHEST_MAX_VALUE_BYTES, kvs_engine::limits::HIGHEST_MAX_VALUE_BYTES);
    }
}
