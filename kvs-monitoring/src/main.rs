//! The program `kvs-monitoring`. `generate` writes the rule files, the dashboards and their documentation. `pictures`
//! queries a Prometheus over HTTP and writes one SVG image per dashboard. Both commands overwrite existing files in the
//! given directory. `rules` only prints.

use std::fs;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{Parser, Subcommand};
use kvs_monitoring::prometheus::Api;
use kvs_monitoring::{dashboards, generated, lint, picture, rules};

/// Metrics, alert rules and dashboards of Aryavarth KVS.
#[derive(Debug, Parser)]
#[command(name = "kvs-monitoring", version)]
struct CommandLine {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Check the sources, and write all generated files into a directory, with the same paths as in the repository
    Generate {
        /// The directory
        directory: PathBuf,
    },
    /// Print the rules with all durations divided by a number, for fast tests
    Rules {
        /// The divisor
        #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=3600))]
        scale: u32,
    },
    /// Draw the dashboards with the data of a Prometheus
    Pictures {
        /// The address of the Prometheus, such as 127.0.0.1:9090
        #[arg(long)]
        prometheus: std::net::SocketAddr,
        /// The time range, in seconds
        #[arg(long, default_value_t = 60)]
        seconds: u32,
        /// The directory for the pictures
        directory: PathBuf,
    },
}

fn main() -> ExitCode {
    match run(CommandLine::parse().command) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // If standard error is closed, the exit code still reports the failure.
            let _ = writeln!(io::stderr(), "kvs-monitoring: {error}");
            ExitCode::FAILURE
        }
    }
}

fn run(command: Command) -> io::Result<()> {
    match command {
        Command::Generate { directory } => {
            let problems = lint::problems();
            if !problems.is_empty() {
                return Err(io::Error::other(format!("nothing was written:\n  {}", problems.join("\n  "))));
            }
            for (path, text) in generated::files() {
                write(&directory.join(path), &text)?;
            }
        }
        Command::Rules { scale } => io::stdout().lock().write_all(rules::rule_file(scale).as_bytes())?,
        Command::Pictures { prometheus, seconds, directory } => {
            let api = Api::new(prometheus);
            for dashboard in dashboards::ALL {
                let picture = picture::draw(dashboard, &api, seconds).map_err(io::Error::other)?;
                write(&directory.join(format!("{}.svg", dashboard.name)), &picture)?;
            }
        }
    }
    Ok(())
}

fn write(path: &Path, text: &str) -> io::Result<()> {
    if let Some(parent) = path.parent() {
        fs::create_dir_all(parent)?;
    }
    fs::write(path, text)
}
