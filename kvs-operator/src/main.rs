//! The main program of the operator: parses the command line, runs the command and sets the exit code.

use std::process::ExitCode;

use clap::Parser;
use kvs_operator::{cli::Cli, run};
use kvs_protocol::version::set_commit;

/// Two threads are enough, because the operator mostly waits for the API server, and each thread costs memory.
#[tokio::main(worker_threads = 2)]
async fn main() -> ExitCode {
    set_commit(option_env!("KVS_COMMIT"));
    kvs_protocol::name_service::use_built_in_sources();
    // Install the crypto provider before the first connection. If two providers are available, rustls panics unless one
    // of them is chosen.
    kvs_protocol::crypto::provider().install_default().expect("no provider is installed before main");
    match run::run(Cli::parse()).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("kvs-operator: {error}");
            ExitCode::FAILURE
        }
    }
}
