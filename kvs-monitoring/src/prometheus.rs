//! Starts a Prometheus as a child process for tests, and queries any Prometheus over HTTP.
//!
//! Invariants: dropping a [`Prometheus`] stops its process. That process listens only on loopback and stores its data
//! in the caller's directory. Each query has a time limit.

use std::fs::{self, File};
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use serde_json::Value;

/// The time limit of a query.
const RESPONSE_LIMIT: Duration = Duration::from_secs(20);
/// How long to wait for Prometheus to start. Includes a margin for a busy machine.
const START_LIMIT: Duration = Duration::from_secs(60);
/// The maximum number of ports to try.
const MAX_STARTS: u32 = 3;
/// The message that Prometheus logs if its port is in use.
const PORT_IS_TAKEN: &str = "address already in use";

/// The reason why Prometheus failed to start or to run a query.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The program is not installed.
    #[error("{program} is missing; run scripts/tools test, which gets it")]
    Missing {
        /// The name of the program.
        program: &'static str,
    },
    /// Prometheus did not start. Its log has the cause.
    #[error("Prometheus does not respond: {log}")]
    Start {
        /// The end of the Prometheus log.
        log: String,
    },
    /// A network or file operation failed.
    #[error("{0}")]
    Io(#[from] std::io::Error),
    /// Prometheus rejected the query, or sent an unexpected response.
    #[error("{question}: {answer}")]
    Answer {
        /// The query.
        question: String,
        /// The response.
        answer: String,
    },
}

/// Finds a tool that scripts/tools has installed, or that is installed on the system.
///
/// # Errors
/// [`Error::Missing`].
pub fn tool(program: &'static str) -> Result<PathBuf, Error> {
    let named = ["TOOLS", "KVS_TOOLS", "KVS_E2E_TOOLS"].into_iter().filter_map(std::env::var_os).map(PathBuf::from);
    let usual = std::env::var_os("XDG_CACHE_HOME").map(PathBuf::from);
    let usual = usual.or_else(|| std::env::var_os("HOME").map(|home| Path::new(&home).join(".cache")));
    let path = std::env::var_os("PATH").unwrap_or_default();
    let directories =
        named.chain(usual.map(|cache| cache.join("aryavarth-kvs/tools"))).chain(std::env::split_paths(&path));
    directories.map(|directory| directory.join(program)).find(|file| file.is_file()).ok_or(Error::Missing { program })
}

/// A target to scrape.
#[derive(Debug, Clone)]
pub struct Target {
    /// `kvs-server` or `kvs-operator`.
    pub job: &'static str,
    /// The name of the target's pod. A name without an ordinal, such as `orders`, means `orders-0`.
    pub pod: String,
    /// The address at which the target serves its metrics.
    pub addr: SocketAddr,
}

/// A running Prometheus.
#[derive(Debug)]
pub struct Prometheus {
    child: Child,
    /// The client for the HTTP API of this Prometheus.
    pub api: Api,
}

impl Prometheus {
    /// Starts a Prometheus that evaluates `rules` and scrapes `targets` every half second. Waits for the first scrape
    /// of each target.
    ///
    /// # Errors
    /// [`Error::Missing`], [`Error::Start`], [`Error::Io`].
    pub fn start(directory: &Path, targets: &[Target], rules: &str) -> Result<Self, Error> {
        Self::start_scraping_every(Duration::from_millis(500), directory, targets, rules)
    }

    /// Like [`start`](Self::start). The interval is also the time limit of a scrape.
    ///
    /// # Errors
    /// As [`start`](Self::start).
    pub fn start_scraping_every(
        interval: Duration,
        directory: &Path,
        targets: &[Target],
        rules: &str,
    ) -> Result<Self, Error> {
        fs::write(directory.join("rules.yaml"), rules)?;
        Self::start_with(directory, &configuration(interval, targets))
    }

    /// Writes `configuration` to prometheus.yaml in `directory`, and starts a Prometheus there. Any file that the
    /// configuration refers to must exist in `directory`. Waits for the first scrape of each known target.
    ///
    /// # Errors
    /// As [`start`](Self::start).
    pub fn start_with(directory: &Path, configuration: &str) -> Result<Self, Error> {
        let program = tool("prometheus")?;
        fs::write(directory.join("prometheus.yaml"), configuration)?;
        let mut starts = 0;
        loop {
            starts += 1;
            match Self::start_once(&program, directory) {
                Err(Error::Start { log }) if starts < MAX_STARTS && log.contains(PORT_IS_TAKEN) => {}
                started => return started,
            }
        }
    }

    fn start_once(program: &Path, directory: &Path) -> Result<Self, Error> {
        // Another program may take the port before Prometheus binds it. The caller then retries with a new port.
        let addr = TcpListener::bind("127.0.0.1:0")?.local_addr()?;
        let log = directory.join("prometheus.log");
        let child = Command::new(program)
            .current_dir(directory)
            .args(["--config.file=prometheus.yaml", "--storage.tsdb.path=data", "--log.level=warn"])
            // The default would delay the first scrape by five seconds.
            .arg("--scrape.discovery-reload-interval=100ms")
            .arg(format!("--web.listen-address={addr}"))
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(File::create(&log)?)
            .spawn()?;
        let mut prometheus = Self { child, api: Api::new(addr) };
        let deadline = Instant::now() + START_LIMIT;
        // Alerts about missing targets are meaningless until Prometheus has scraped every target.
        while !prometheus.api.scrape_errors().is_ok_and(|errors| errors.is_empty()) {
            if Instant::now() > deadline || prometheus.child.try_wait()?.is_some() {
                let log = fs::read_to_string(&log).unwrap_or_default();
                return Err(Error::Start { log: log.lines().rev().take(5).collect::<Vec<_>>().join("; ") });
            }
            std::thread::sleep(Duration::from_millis(50));
        }
        Ok(prometheus)
    }
}

impl Drop for Prometheus {
    fn drop(&mut self) {
        // Only stop the process. The caller owns the data directory and removes it.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn configuration(interval: Duration, targets: &[Target]) -> String {
    let interval = format!("{}ms", interval.as_millis());
    let mut text = format!(
        "global: {{scrape_interval: {interval}, scrape_timeout: {interval}, evaluation_interval: {interval}}}\n\
         rule_files: [rules.yaml]\nscrape_configs:\n",
    );
    for job in ["kvs-server", "kvs-operator"] {
        let of_job: Vec<&Target> = targets.iter().filter(|target| target.job == job).collect();
        if of_job.is_empty() {
            continue;
        }
        text.push_str(&format!("- job_name: {job}\n  static_configs:\n"));
        for Target { pod, addr, .. } in of_job {
            let numbered = pod.rsplit_once('-').filter(|(_, number)| number.parse::<u8>().is_ok());
            let (store, number) = numbered.unwrap_or((pod, "0"));
            text.push_str(&format!(
                "  - targets: ['{addr}']\n    labels: {{namespace: shop, kvsstore: '{store}', pod: '{store}-{number}'}}\n"
            ));
        }
    }
    text
}

/// The client for the API of a Prometheus.
#[derive(Debug, Clone, Copy)]
pub struct Api {
    addr: SocketAddr,
}

/// A series with its labels and values. Times are in seconds since 1970.
#[derive(Debug, Clone)]
pub struct Series {
    /// The labels, including the metric name.
    pub labels: serde_json::Map<String, Value>,
    /// Pairs of time and value.
    pub points: Vec<(f64, f64)>,
}

impl Series {
    /// The value of a label; empty if it is missing.
    #[must_use]
    pub fn label(&self, name: &str) -> &str {
        self.labels.get(name).and_then(Value::as_str).unwrap_or_default()
    }
}

impl Api {
    /// A client for the Prometheus at this address.
    #[must_use]
    pub const fn new(addr: SocketAddr) -> Self {
        Self { addr }
    }

    /// The current result of an expression.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::Answer`].
    pub fn query(&self, expression: &str) -> Result<Vec<Series>, Error> {
        self.series(expression, &format!("/api/v1/query?query={}", encoded(expression)))
    }

    /// The results of an expression over a time range.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::Answer`].
    pub(crate) fn query_range(
        &self,
        expression: &str,
        from_s: f64,
        to_s: f64,
        step_s: f64,
    ) -> Result<Vec<Series>, Error> {
        let question = encoded(expression);
        self.series(
            expression,
            &format!("/api/v1/query_range?query={question}&start={from_s:.3}&end={to_s:.3}&step={step_s:.3}"),
        )
    }

    /// The alerts that are firing, with their names and labels.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::Answer`].
    pub fn firing(&self) -> Result<Vec<Series>, Error> {
        self.query("ALERTS{alertstate=\"firing\"}")
    }

    /// The errors of the last scrapes, as Prometheus reports them. Empty if all succeeded.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::Answer`].
    pub fn scrape_errors(&self) -> Result<Vec<String>, Error> {
        let text = self.get("/api/v1/targets?state=active")?;
        let response: Value = serde_json::from_str(&text)
            .map_err(|error| Error::Answer { question: "targets".to_owned(), answer: error.to_string() })?;
        let targets = response["data"]["activeTargets"].as_array().cloned().unwrap_or_default();
        if targets.is_empty() {
            return Ok(vec!["no target is known yet".to_owned()]);
        }
        let failed = targets.iter().filter(|target| target["health"] != "up");
        Ok(failed
            .map(|target| format!("{}: {} {}", target["scrapeUrl"], target["health"], target["lastError"]))
            .collect())
    }

    fn series(&self, question: &str, path: &str) -> Result<Vec<Series>, Error> {
        let refused = |answer: String| Error::Answer { question: question.to_owned(), answer };
        let text = self.get(path)?;
        let response: Value = serde_json::from_str(&text).map_err(|error| refused(format!("{error}: {text}")))?;
        if response["status"] != "success" {
            return Err(refused(response["error"].to_string()));
        }
        let data = &response["data"];
        let point = |point: &Value| Some((point[0].as_f64()?, point[1].as_str()?.parse().ok()?));
        if data["resultType"] == "scalar" {
            let points = point(&data["result"]).into_iter().collect();
            return Ok(vec![Series { labels: serde_json::Map::new(), points }]);
        }
        let result = data["result"].as_array().ok_or_else(|| refused(text.clone()))?;
        Ok(result
            .iter()
            .map(|one| {
                let points: Vec<(f64, f64)> = match one["values"].as_array() {
                    Some(values) => values.iter().filter_map(point).collect(),
                    None => point(&one["value"]).into_iter().collect(),
                };
                Series { labels: one["metric"].as_object().cloned().unwrap_or_default(), points }
            })
            .collect())
    }

    /// Sends a GET request and returns the body.
    fn get(&self, path: &str) -> Result<String, Error> {
        let mut stream = TcpStream::connect_timeout(&self.addr, RESPONSE_LIMIT)?;
        stream.set_read_timeout(Some(RESPONSE_LIMIT))?;
        // HTTP/1.0: the body is not chunked and ends with the connection.
        write!(stream, "GET {path} HTTP/1.0\r\nHost: {}\r\n\r\n", self.addr)?;
        let mut bytes = Vec::new();
        stream.read_to_end(&mut bytes)?;
        let text = String::from_utf8_lossy(&bytes).into_owned();
        let refused = |answer: &str| Error::Answer { question: path.to_owned(), answer: answer.to_owned() };
        let (head, body) = text.split_once("\r\n\r\n").ok_or_else(|| refused(&text))?;
        let code = head.split(' ').nth(1).unwrap_or_default();
        // The body of a rejected query contains the reason.
        if matches!(code, "200" | "400" | "422") { Ok(body.to_owned()) } else { Err(refused(head)) }
    }
}

/// Encodes a text for a URL.
fn encoded(text: &str) -> String {
    text.bytes()
        .map(|byte| match byte {
            b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'_' | b'-' | b'.' => char::from(byte).to_string(),
            other => format!("%{other:02X}"),
        })
        .collect()
}
