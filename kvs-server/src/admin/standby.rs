//! Serves the admin port of a standby, which has only `/status`. With the query `room=no` or `room=yes`, the operator
//! says whether the cluster would admit the other members.
//!
//! Invariant: only the standby of a KvsStore accepts that query. The port has no tokens, and only there does the
//! operator's next poll correct a false value.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, StatusCode};
use hyper_util::rt::TokioIo;
use kvs_protocol::hand_over::Following;
use kvs_protocol::status::Status;
use tokio::net::{TcpListener, TcpStream};

use super::{Admin, response};
use crate::data_dir::standby_status::StandbyStatus;
use crate::error::ServerError;
use crate::limits::{ADMIN_DEADLINE, ADMIN_HEAD_BYTES, MAX_ADMIN_CONNECTIONS};
use crate::socket::address_in_pod;

/// The pause after a failed accept, as when no file descriptor is free.
const ACCEPT_RETRY: Duration = Duration::from_millis(100);

impl Admin {
    /// Reports the progress of the standby of `store`.
    pub(crate) fn of_standby(
        addr: SocketAddr,
        store: Option<&str>,
        standby: Arc<StandbyStatus>,
    ) -> Result<Self, ServerError> {
        let status = Status {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            state: "standby".to_owned(),
            store: store.map(str::to_owned),
            read_only: Some(false),
            ..Status::default()
        };
        Self::start_with(address_in_pod(addr, store), |listener| serve(listener, status, standby))
    }
}

async fn serve(listener: TcpListener, status: Status, standby: Arc<StandbyStatus>) {
    let mut clients = VecDeque::new();
    loop {
        let Ok((stream, _)) = listener.accept().await else {
            tokio::time::sleep(ACCEPT_RETRY).await;
            continue;
        };
        clients.push_back(tokio::spawn(respond(stream, status.clone(), Arc::clone(&standby))));
        if clients.len() > MAX_ADMIN_CONNECTIONS {
            clients.pop_front().inspect(|oldest| oldest.abort());
        }
    }
}

async fn respond(stream: TcpStream, status: Status, standby: Arc<StandbyStatus>) {
    let service = service_fn(|request: Request<Incoming>| {
        std::future::ready(Ok::<_, Infallible>(match (request.method(), request.uri().path()) {
            (&Method::GET, "/status") => {
                response(StatusCode::OK, "application/json", report(&status, &standby, request.uri().query()))
            }
            (&Method::HEAD, "/status") => response(StatusCode::OK, "application/json", report(&status, &standby, None)),
            _ => response(StatusCode::NOT_FOUND, "text/plain", "a standby has only GET /status\n"),
        }))
    });
    let connection = http1::Builder::new()
        .keep_alive(false)
        .max_buf_size(ADMIN_HEAD_BYTES)
        .serve_connection(TokioIo::new(stream), service);
    let _ = tokio::time::timeout(ADMIN_DEADLINE, connection).await;
}

/// Records the query, and returns the body of `/status`. Released operators send the query with GET.
fn report(status: &Status, standby: &StandbyStatus, query: Option<&str>) -> String {
    match query.filter(|_| status.store.is_some()) {
        Some("room=yes") => standby.set_room(true),
        Some("room=no") => standby.set_room(false),
        _ => {}
    }
    let following = Following { lacks_room: standby.lacks_room().then_some(true), ..standby.progress.borrow().clone() };
    format!("{}\n", serde_json::json!(Status { standby: Some(following), ..status.clone() }))
}
