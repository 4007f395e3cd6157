//! Lists the commands in the help by task, with the everyday ones first. clap has only one heading for all commands.

use clap::Command;

/// A heading, and the names of its commands.
pub(super) type Group = (&'static str, &'static [&'static str]);

pub(super) const OF_CLIENT: &[Group] = &[
    ("Commands for keys", &["set", "get", "rm", "exists", "expire", "ttl", "add", "batch", "redis", "repl"]),
    ("Commands for many keys", &["scan", "keys", "count", "largest", "busiest", "watch", "clear"]),
    ("Commands that inspect a store", &["status", "check", "bench"]),
    ("Commands that save data and bring it back", &["backup", "archive", "backups", "history", "restore"]),
    ("Commands that move or give up data", &["import", "export", "hand-over", "forfeit", "adopt-shards", "compact"]),
    ("Commands for Kubernetes and your shell", &["kubectl", "completion", "man"]),
];

pub(super) const OF_PLUGIN: &[Group] = &[
    ("Commands that inspect a store", &["status", "doctor", "logs", "report"]),
    ("Commands that save data and bring it back", &["backup", "backups", "history", "restore", "drill"]),
    ("Commands that stop and start a store", &["hibernate", "resume", "pause", "unpause"]),
    ("Commands that move a store", &["replace-volumes", "hand-over"]),
    ("Commands for access", &["rotate-token"]),
    ("Commands for a damaged store", &["repair", "recover"]),
];

/// Replaces the list of commands in the help of `command`. `program` is what a user types before a command.
pub(super) fn with_groups(command: Command, program: &str, groups: &[Group]) -> Command {
    let lists: Vec<String> = groups.iter().map(|group| list(&command, group)).collect();
    let template =
        format!("{{about}}\n\n{{usage-heading}} {{usage}}\n\n{}\n{{all-args}}{{after-help}}", lists.join("\n"));
    command
        .override_usage(format!("{program} [OPTIONS] <COMMAND>"))
        .help_template(template)
        .mut_subcommands(|listed| listed.hide(true))
}

/// The heading of a group, and a line for each of its commands.
fn list(parent: &Command, (heading, names): &Group) -> String {
    let commands = names.iter().filter_map(|name| parent.find_subcommand(name));
    let ordered = commands.enumerate().map(|(position, command)| command.clone().display_order(position));
    let mut group = Command::new("").disable_help_subcommand(true).help_template("{subcommands}").subcommands(ordered);
    format!("{heading}:\n{}", group.render_help())
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;
    use crate::arguments::{Arguments, plugin_command};

    #[test]
    fn each_command_is_in_one_group() {
        for (command, groups) in [(Arguments::command(), OF_CLIENT), (plugin_command(), OF_PLUGIN)] {
            let visible = command.get_subcommands().filter(|command| !command.is_hide_set());
            for name in visible.map(Command::get_name) {
                assert_eq!(groups.iter().filter(|(_, names)| names.contains(&name)).count(), 1, "{name}");
            }
        }
    }
}
