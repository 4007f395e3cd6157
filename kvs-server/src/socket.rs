//! Listens on a TCP address and accepts connections, for the client port and the admin port.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};

use socket2::{SockRef, TcpKeepalive};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::runtime::Runtime;

use crate::error::ServerError;
use crate::limits::{
    ACCEPT_RETRY_FIRST, ACCEPT_RETRY_LAST, KEEPALIVE_IDLE, KEEPALIVE_INTERVAL, KEEPALIVE_PROBES, LISTEN_BACKLOG,
    RECEIVE_BUFFER_BYTES, SEND_BUFFER_BYTES, UNSENT_BYTES,
};
use crate::metrics::ListenerMetrics;

/// Returns `[::]` in place of `0.0.0.0` for the server of a KvsStore, because its pod may have only an IPv6 address.
/// The operator can't configure `[::]` itself: it does not know whether the node's kernel has IPv6.
pub(crate) fn address_in_pod(addr: SocketAddr, store: Option<&str>) -> SocketAddr {
    let is_widened = store.is_some() && addr.ip() == Ipv4Addr::UNSPECIFIED && accepts_both_families();
    if is_widened { (Ipv6Addr::UNSPECIFIED, addr.port()).into() } else { addr }
}

/// Whether the kernel has IPv6 sockets, and lets them accept IPv4 connections too.
fn accepts_both_families() -> bool {
    TcpSocket::new_v6().and_then(|socket| SockRef::from(&socket).only_v6()).is_ok_and(|is_only_v6| !is_only_v6)
}

/// Converts the IPv6 form in which a socket for both families reports an IPv4 address.
pub(crate) fn canonical(addr: SocketAddr) -> SocketAddr {
    (addr.ip().to_canonical(), addr.port()).into()
}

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

#[cfg(test)]
mod tests {
    use std::net::{IpAddr, TcpStream};

    use super::*;

    #[test]
    fn only_the_server_of_a_store_widens_its_address_to_ipv6() {
        let (any, loopback) = ((Ipv4Addr::UNSPECIFIED, 0).into(), (Ipv4Addr::LOCALHOST, 0).into());
        assert_eq!((address_in_pod(any, None), address_in_pod(loopback, Some("shop/orders"))), (any, loopback));
        let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build().unwrap();
        let (_listener, addr) = listen(&runtime, address_in_pod(any, Some("shop/orders")), "--addr").unwrap();
        // Check each family that this machine has.
        for ip in [IpAddr::from(Ipv4Addr::LOCALHOST), Ipv6Addr::LOCALHOST.into()] {
            let has_family = std::net::TcpListener::bind((ip, 0)).is_ok();
            assert_eq!(TcpStream::connect((ip, addr.port())).is_ok(), has_family, "{ip}");
        }
    }
}
