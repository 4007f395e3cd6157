//! Starts a real S3 server, versitygw, with the bucket `backups`. The server stores each object as a file.

use std::fs;
use std::net::{SocketAddr, TcpStream};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use super::{free_address, tool, until};

pub const KEY: &str = "canary-access-key";
pub const SECRET: &str = "canary-secret-key";

/// A running S3 server, killed when the test ends.
pub struct S3 {
    child: Child,
    pub addr: SocketAddr,
    root: tempfile::TempDir,
}

impl S3 {
    /// Starts a server with these additional flags. Returns once it is listening.
    pub fn start(flags: &[&str]) -> Self {
        let (root, addr) = (tempfile::tempdir().unwrap(), free_address());
        fs::create_dir(root.path().join("backups")).unwrap();
        let mut command = Command::new(tool("versitygw"));
        command.env_clear().env("ROOT_ACCESS_KEY", KEY).env("ROOT_SECRET_KEY", SECRET).stdout(Stdio::null());
        command.args(["--quiet", "--port", &addr.to_string()]).args(flags).arg("posix").arg(root.path());
        let s3 = Self { child: command.spawn().expect("versitygw is missing; run scripts/tools test"), addr, root };
        until("the S3 server listens", || TcpStream::connect(addr).ok());
        s3
    }

    /// Replaces the environment of `command`, so that every request goes to this server, including any for credentials.
    pub fn configure(&self, command: &mut Command) {
        let url = format!("http://{}", self.addr);
        command.env_clear().env("AWS_ENDPOINT_URL", &url).env("AWS_METADATA_ENDPOINT", &url);
        command.env("AWS_ACCESS_KEY_ID", KEY).env("AWS_SECRET_ACCESS_KEY", SECRET).env("AWS_MAX_ATTEMPTS", "2");
    }

    /// The file of an object.
    pub fn file(&self, key: &str) -> PathBuf {
        self.root.path().join("backups").join(key)
    }

    /// Creates an object.
    pub fn write(&self, key: &str, text: &str) {
        fs::create_dir_all(self.file(key).parent().unwrap()).unwrap();
        fs::write(self.file(key), text).unwrap();
    }

    /// The sorted names directly below a key.
    pub fn names(&self, key: &str) -> Vec<String> {
        let entries = fs::read_dir(self.file(key)).into_iter().flatten();
        let mut names: Vec<_> = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
        names.sort();
        names
    }
}

impl Drop for S3 {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
