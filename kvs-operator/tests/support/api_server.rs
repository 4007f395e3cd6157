//! Provides `ApiServer`, a minimal in-memory Kubernetes API server. Its server-side apply merges maps, and replaces
//! lists and the data of a ConfigMap.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use http::{Method, Request, Response};
use kube::Client;
use kube::client::Body;
use kvs_resources::names;
use serde_json::{Value, json};

/// Returns the HTTP status with which to reject a call, or `None` to accept the call.
type Refuse = dyn Fn(&Call) -> Option<u16> + Send + Sync;

/// A call that may change an object.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Call {
    /// `apply`, `dry run`, `merge`, `create` or `delete`.
    pub(crate) verb: &'static str,
    /// The plural name of the object's kind, followed by the object's name.
    pub(crate) object: String,
    pub(crate) body: Value,
}

/// The mock API server. It stores objects by URL path, and records the calls that it receives.
pub(crate) struct ApiServer {
    objects: Mutex<BTreeMap<String, Value>>,
    calls: Mutex<Vec<Call>>,
    requests: Mutex<Vec<String>>,
    refuse: Mutex<Box<Refuse>>,
}

impl ApiServer {
    /// Spawns the task of an empty server. Returns the server, and a client that reaches it without a socket.
    pub(crate) fn start() -> (Arc<Self>, Client) {
        let (service, mut handle) = tower_test::mock::pair::<Request<Body>, Response<Body>>();
        let server = Arc::new(Self {
            objects: Mutex::default(),
            calls: Mutex::default(),
            requests: Mutex::default(),
            refuse: Mutex::new(Box::new(|_| None)),
        });
        let serving = Arc::clone(&server);
        tokio::spawn(async move {
            while let Some((request, reply)) = handle.next_request().await {
                let (parts, body) = request.into_parts();
                let body = serde_json::from_slice(&body.collect_bytes().await.unwrap()).unwrap_or_default();
                let (code, response) = serving.respond(&parts, body);
                let response = Body::from(serde_json::to_vec(&response).unwrap());
                reply.send_response(Response::builder().status(code).body(response).unwrap());
            }
        });
        (server, Client::new(service, "shop"))
    }

    /// Rejects each later call for which `refuse` returns a status code.
    pub(crate) fn refuse(&self, refuse: impl Fn(&Call) -> Option<u16> + Send + Sync + 'static) {
        *self.refuse.lock().unwrap() = Box::new(refuse);
    }

    pub(crate) fn put(&self, path: &str, object: Value) {
        self.objects.lock().unwrap().insert(path.to_owned(), object);
    }

    pub(crate) fn get(&self, path: &str) -> Option<Value> {
        self.objects.lock().unwrap().get(path).cloned()
    }

    pub(crate) fn edit(&self, path: &str, edit: impl FnOnce(&mut Value)) {
        let mut objects = self.objects.lock().unwrap();
        let object = objects.get_mut(path).unwrap();
        raise_version(object);
        edit(object);
    }

    pub(crate) fn remove(&self, path: &str) {
        self.objects.lock().unwrap().remove(path).unwrap();
    }

    /// All objects by their paths, for [`Self::roll_back`].
    pub(crate) fn snapshot(&self) -> BTreeMap<String, Value> {
        self.objects.lock().unwrap().clone()
    }

    pub(crate) fn roll_back(&self, snapshot: &BTreeMap<String, Value>) {
        self.objects.lock().unwrap().clone_from(snapshot);
    }

    /// All objects.
    pub(crate) fn objects(&self) -> Vec<Value> {
        self.objects.lock().unwrap().values().cloned().collect()
    }

    /// Returns the requests as `METHOD RESOURCE`, such as `GET pods`, and clears the record.
    pub(crate) fn requests(&self) -> Vec<String> {
        std::mem::take(&mut *self.requests.lock().unwrap())
    }

    /// Returns the recorded writes as `VERB OBJECT`, and clears the record. Dry runs are omitted.
    pub(crate) fn writes(&self) -> Vec<String> {
        let calls = std::mem::take(&mut *self.calls.lock().unwrap());
        let writes = calls.into_iter().filter(|call| call.verb != "dry run");
        writes.map(|call| format!("{} {}", call.verb, call.object)).collect()
    }

    /// Returns the recorded API calls, and clears the record.
    pub(crate) fn calls(&self) -> Vec<Call> {
        std::mem::take(&mut *self.calls.lock().unwrap())
    }

    fn respond(&self, request: &http::request::Parts, body: Value) -> (u16, Value) {
        let whole = request.uri.path();
        let resource = whole.split('/').skip_while(|part| *part != "namespaces").nth(2).unwrap_or_default();
        self.requests.lock().unwrap().push(format!("{} {resource}", request.method));
        // The status is stored as a part of its object.
        let path = whole.strip_suffix("/status").unwrap_or(whole).to_owned();
        let mut objects = self.objects.lock().unwrap();
        let failure = |code: u16| {
            let reason = if code == 404 { "NotFound" } else { "Other" };
            (code, json!({"kind": "Status", "status": "Failure", "reason": reason, "message": "no", "code": code}))
        };
        if request.method == Method::GET {
            let inside = format!("{path}/");
            let lists = ["pods", "kvsbackups", "events", "persistentvolumeclaims"];
            if lists.iter().any(|kind| path.ends_with(&format!("/{kind}"))) {
                // The operator selects PVCs by this label.
                let is_selected = |object: &&Value| {
                    resource != "persistentvolumeclaims" || object["metadata"]["labels"][names::STORE].is_string()
                };
                let items = objects.iter().filter(|(path, _)| path.starts_with(&inside)).map(|(_, object)| object);
                let items: Vec<&Value> = items.filter(is_selected).collect();
                return (200, json!({"apiVersion": "v1", "kind": "List", "metadata": {}, "items": items}));
            }
            return objects.get(&path).map_or_else(|| failure(404), |object| (200, object.clone()));
        }
        let is_apply = request.headers.get("content-type").is_some_and(|kind| kind == "application/apply-patch+yaml");
        let is_dry_run = request.uri.query().is_some_and(|query| query.contains("dryRun=All"));
        let verb = match request.method {
            Method::DELETE => "delete",
            Method::POST => "create",
            _ if is_dry_run => "dry run",
            _ if is_apply => "apply",
            _ => "merge",
        };
        let object = whole.rsplit('/').take(2).collect::<Vec<_>>().into_iter().rev().collect::<Vec<_>>().join("/");
        let call = Call { verb, object, body: body.clone() };
        let refusal = (self.refuse.lock().unwrap())(&call);
        self.calls.lock().unwrap().push(call);
        if let Some(code) = refusal {
            return failure(code);
        }
        match verb {
            "delete" => objects.remove(&path).map_or_else(|| failure(404), |object| (200, object)),
            "create" => (201, body),
            _ => {
                let mut object = objects.get(&path).cloned().unwrap_or_else(|| json!({"metadata": {"uid": path}}));
                if is_apply && resource == "configmaps" {
                    object["data"] = json!({});
                }
                merge(&mut object, body);
                if !is_dry_run {
                    raise_version(&mut object);
                    objects.insert(path, object.clone());
                }
                (200, object)
            }
        }
    }
}

fn raise_version(object: &mut Value) {
    let version = &mut object["metadata"]["resourceVersion"];
    let number: u64 = version.as_str().map_or(0, |text| text.parse().unwrap());
    *version = (number + 1).to_string().into();
}

fn merge(into: &mut Value, patch: Value) {
    match (into, patch) {
        (Value::Object(into), Value::Object(patch)) => {
            for (name, patch) in patch {
                if patch.is_null() {
                    into.remove(&name);
                } else {
                    merge(into.entry(name).or_insert(Value::Null), patch);
                }
            }
        }
        (into, patch) => *into = patch,
    }
}
