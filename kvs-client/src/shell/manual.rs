//! Generates completion scripts and manual pages from the command line's definition. Prints them, or writes the manual
//! pages into a directory.

use std::path::Path;

use clap::CommandFactory as _;
use clap_complete::Shell;
use clap_mangen::Man;

use crate::arguments::Arguments;
use crate::error::{Error, cannot_write};
use crate::output;

/// The text that replaces the line `cmd=""` in the bash completion script. Bash splits `--output=js` into `--output`,
/// `=` and `js`. Without this patch, the script from clap_complete 4.6 treats `=` as the flag's name.
const EQUALS_SIGN: &str = r#"    if [[ ${cur} == "=" ]]; then
        cur=""
    elif [[ ${prev} == "=" ]]; then
        prev="${COMP_WORDS[COMP_CWORD-2]}"
    fi
    cmd=""
"#;

/// Prints the completion script of a shell.
pub(crate) fn completion(shell: Shell) -> Result<(), Error> {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Arguments::command(), "kvs-client", &mut script);
    let mut script = String::from_utf8(script).expect("clap generates the script as UTF-8");
    if shell == Shell::Bash {
        // clap_complete 4.6 encodes the hyphen in the program's name in two different ways, so the unpatched script
        // completes no flags.
        script = script.replace("kvs__subcmd__client", "kvs__client").replacen("    cmd=\"\"\n", EQUALS_SIGN, 1);
    }
    output::write(&[script.as_bytes()])
}

/// Prints the manual page, or writes one for each command into a directory.
pub(crate) fn pages(directory: Option<&Path>) -> Result<(), Error> {
    let command = Arguments::command();
    let Some(directory) = directory else {
        let mut page = Vec::new();
        Man::new(command).render(&mut page).map_err(Error::Output)?;
        return output::write(&[&page]);
    };
    let written = std::fs::create_dir_all(directory).and_then(|()| clap_mangen::generate_to(command, directory));
    written.map_err(|error| cannot_write(directory, &error))
}
