//! Listens on a TCP address and accepts connections, for the client port and the admin port.

use std::net::SocketAddr;

use socket2::{SockRef, TcpKeepalive};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::runtime::Runtime;

use crate::error::ServerError;
use crate::limits::{
    ACCEPT_RETRY_FIRST, ACCEPT_RETRY_LAST, KEEPALIVE_IDLE, KEEPALIVE_INTERVAL, KEEPALIVE_PROBES, LISTEN_BACKLOG,
    RECEIVE_BUFFER_BYTES, SEND_BUFFER_BYTES, UNSENT_BYTES,
};
use crate::metrics::ListenerMetrics;

/// Listens on an address. Returns the actual address, because port 0 selects a free port.
pub(crate) fn listen(
    runtime: &Runtime,
    addr: SocketAddr,
    flag: &'static str,
) -> Result<(TcpListener, SocketAddr), ServerError> {
    let _inside = runtime.enter();
    let listen = || {
        let socket = if addr.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
        // `SO_REUSEADDR` lets a restarted server bind the address while connections of the previous process are still
        // in `TIME_WAIT`.
        socket.set_reuseaddr(true)?;
        socket.bind(addr)?;
        // Accepted connections inherit these options.
        socket.set_send_buffer_size(SEND_BUFFER_BYTES)?;
        socket.set_recv_buffer_size(RECEIVE_BUFFER_BYTES)?;
        let keepalive = TcpKeepalive::new()
            .with_time(KEEPALIVE_IDLE)
            .with_interval(KEEPALIVE_INTERVAL)
            .with_retries(KEEPALIVE_PROBES);
        SockRef::from(&socket).set_tcp_keepalive(&keepalive)?;
        // A failure is harmless: without `TCP_NOTSENT_LOWAT`, the kernel buffers more unsent data.
        let _ = SockRef::from(&socket).set_tcp_notsent_lowat(UNSENT_BYTES);
        let listener = socket.listen(LISTEN_BACKLOG)?;
        let addr = listener.local_addr()?;
        Ok((listener, addr))
    };
    listen().map_err(|source| ServerError::Listen { addr, flag, source })
}

/// Accepts the next client. If `accept` fails, retries with increasing delays.
pub(crate) async fn accept(listener: &TcpListener, metrics: &ListenerMetrics) -> TcpStream {
    let mut retry = ACCEPT_RETRY_FIRST;
    loop {
        match listener.accept().await {
            Ok((stream, _)) => return stream,
            Err(error) => {
                metrics.accept_errors.inc();
                if let Some(failed) = metrics.failed.count() {
                    tracing::warn!(%error, failed, "cannot accept a connection; trying again");
                }
                tokio::time::sleep(retry).await;
                retry = (retry * 2).min(ACCEPT_RETRY_LAST);
            }
        }
    }
}
