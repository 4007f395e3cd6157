//! Starts `kvs-client`. The implementation is in `lib.rs`.

use std::process::ExitCode;

fn main() -> ExitCode {
    kvs_protocol::version::set_commit(option_env!("KVS_COMMIT"));
    kvs_protocol::name_service::use_built_in_sources();
    kvs_client::run(std::env::args_os())
}
