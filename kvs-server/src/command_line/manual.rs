//! Defines and runs the commands `man` and `completion`, which describe the command line itself. They are not variants
//! of the public enum of commands, because programs match that enum exhaustively.

use std::io::{self, Write};
use std::path::PathBuf;

use clap::{ArgMatches, Command, arg, value_parser};
use clap_complete::Shell;
use clap_mangen::Man;

pub(super) fn commands() -> [Command; 2] {
    let completion = Command::new("completion")
        .about("Print the completion script of a shell")
        .arg(arg!(<SHELL> "The shell").value_parser(value_parser!(Shell)))
        .after_help(
            "Examples:\n  kvs-server completion bash > kvs-server.bash\n  kvs-server completion zsh > _kvs-server",
        );
    let man = Command::new("man")
        .about("Print the manual page, or write one for each command into a directory")
        .arg(arg!(--dir <DIR> "The directory for kvs-server.1 and the others").value_parser(value_parser!(PathBuf)))
        .after_help("Examples:\n  kvs-server man | man -l -\n  kvs-server man --dir /usr/local/share/man/man1");
    [completion, man]
}

/// Runs the command in `matches`, or returns `None` if it is another command.
pub(super) fn run(mut program: Command, matches: &ArgMatches, out: &mut dyn Write) -> Option<io::Result<()>> {
    Some(match matches.subcommand()? {
        ("completion", flags) => {
            let mut script = Vec::new();
            clap_complete::generate(*flags.get_one::<Shell>("SHELL")?, &mut program, "kvs-server", &mut script);
            // For bash, clap_complete 4.6 encodes the hyphen of the name in two ways, and then completes no flags.
            out.write_all(String::from_utf8_lossy(&script).replace("kvs__subcmd__server", "kvs__server").as_bytes())
        }
        ("man", flags) => match flags.get_one::<PathBuf>("dir") {
            Some(directory) => {
                std::fs::create_dir_all(directory).and_then(|()| clap_mangen::generate_to(program, directory))
            }
            None => Man::new(program).render(out),
        },
        _ => return None,
    })
}
