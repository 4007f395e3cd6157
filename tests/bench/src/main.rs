//! Compares the kvs engine with its peers in one run, with interleaved rounds and in the same directory.
//! tests/bench/README.md explains each figure (benchmark). Each measurement runs in a child process.
//!
//! In `--folder`, a run replaces engine.jsonl and engine-rounds.jsonl. It keeps the stores in the subdirectory `data`,
//! which it deletes before and after measuring. With `--document`, it also rewrites the table in that document.

mod figure;
mod figures;
mod job;
mod load;
mod peer;
mod peers;

use std::fs;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Instant;

use clap::{Args, Parser, Subcommand};

use kvs_bench::scale::Scale;
use kvs_bench::{Result, data, machine, measure, report, row, scale};

use figure::Bench;
use peers::Name;

#[derive(Parser)]
#[command(about = "Measures the kvs engine beside its peers", args_conflicts_with_subcommands = true)]
struct Arguments {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    run: Run,
}

#[derive(Subcommand)]
enum Command {
    /// Runs one measurement. Started by the parent process.
    #[command(hide = true)]
    Child { job: String },
}

#[derive(Args)]
struct Run {
    /// Run only these figures
    #[arg(long, value_name = "FIGURE", value_delimiter = ',')]
    only: Vec<String>,
    /// Compare only with these peers
    #[arg(long, value_delimiter = ',')]
    peers: Option<Vec<Name>>,
    /// Number of rounds for every figure, instead of each figure's default
    #[arg(long)]
    rounds: Option<usize>,
    /// Smoke test: one round with a twentieth of the counts
    #[arg(long)]
    quick: bool,
    /// Directory for results and temporary data. A run deletes the subdirectory `data`
    #[arg(long, default_value = "target/bench")]
    folder: PathBuf,
    /// Update the measured rows in the table of this document, and keep its other rows
    #[arg(long, value_name = "FILE")]
    document: Option<PathBuf>,
    /// Measure nothing; show the results of the last run
    #[arg(long)]
    show: bool,
    /// List the names of all figures
    #[arg(long)]
    list: bool,
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let done = match &arguments.command {
        Some(Command::Child { job }) => child(job),
        None => run(&arguments.run),
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("kvs-bench: {error}");
            ExitCode::FAILURE
        }
    }
}

fn child(job: &str) -> Result<()> {
    nix::sys::prctl::set_pdeathsig(nix::sys::signal::Signal::SIGKILL)?;
    let job: job::Job = serde_json::from_str(job)?;
    let metrics = figures::work(&job)?;
    job::send_metrics(&metrics)
}

fn run(run: &Run) -> Result<()> {
    let mut figures = figures::all();
    if run.list {
        for figure in &figures {
            println!("{}", figure.name());
        }
        return Ok(());
    }
    if let Some(unknown) = run.only.iter().find(|name| figures.iter().all(|figure| figure.name() != name.as_str())) {
        return Err(format!("unknown figure {unknown}; --list prints the valid names").into());
    }
    figures.retain(|figure| run.only.is_empty() || run.only.iter().any(|name| name == figure.name()));
    let results = run.folder.join("engine.jsonl");
    let failures = if run.show { Vec::new() } else { measure(run, &figures, &results)? };
    let rows = report::read(&results)?;
    println!("{}", report::table(&rows));
    println!("results: {}", results.display());
    if let Some(document) = &run.document {
        let all: Vec<_> = figures::all().iter().flat_map(|figure| figure.rows()).collect();
        report::document(document, "make bench-engine", &all, &rows, None)?;
        println!("written into {}", document.display());
    }
    if failures.is_empty() { Ok(()) } else { Err(format!("some measurements failed:\n{}", failures.join("\n")).into()) }
}

fn measure(run: &Run, figures: &[Box<dyn figure::Figure>], results: &std::path::Path) -> Result<Vec<String>> {
    let mut peers = run.peers.clone().unwrap_or_else(|| Name::ALL.to_vec());
    peers.retain(|peer| *peer != Name::Ours);
    peers.insert(0, Name::Ours);
    fs::create_dir_all(&run.folder)?;
    let counts_device_bytes = figures.iter().any(|figure| figure.counts_device_bytes());
    if counts_device_bytes && machine::device_written_bytes(&run.folder)?.is_none() {
        let directory = run.folder.display();
        let advice = "set --folder to a directory on another file system, or select other figures with --only";
        return Err(format!(
            "/proc/diskstats has no device for {directory}, but the figure overwrite needs one; {advice}"
        )
        .into());
    }
    let all_rounds = run.folder.join("engine-rounds.jsonl");
    for old in [results, &all_rounds] {
        if old.exists() {
            fs::remove_file(old)?;
        }
    }
    let mut bench = Bench::new(&run.folder.join("data"), Scale::new(run.quick, run.rounds))?;
    println!("{}", machine::description());
    let (mut failures, mut times) = (Vec::new(), Vec::new());
    for figure in figures {
        let start = Instant::now();
        let measured = figure::run(figure.as_ref(), &mut bench, &peers);
        let rows: Vec<_> = figure.rows().iter().filter_map(|row| row.result(&measured)).collect();
        report::append(results, &rows)?;
        report::append_rounds(&all_rounds, figure.name(), &measured)?;
        for row in &rows {
            println!("{}", report::block(row));
        }
        times.push(format!("{} {:.0} s", figure.name(), start.elapsed().as_secs_f64()));
        failures.extend(measured.failures);
    }
    println!("times: {}\n", times.join(", "));
    Ok(failures)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directory_without_a_visible_device_is_refused_before_measuring() {
        // An in-memory file system has no device.
        let directory = format!("/dev/shm/kvs-bench-{}", std::process::id());
        let arguments = Arguments::parse_from(["kvs-bench", "--quick", "--folder", &directory]);
        let error = run(&arguments.run).unwrap_err().to_string();
        fs::remove_dir_all(&directory).unwrap();
        assert!(error.contains("/proc/diskstats") && error.contains("--folder"), "{error}");
    }
}
