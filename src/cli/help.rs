//! The page of `quorate help`, which groups the commands by task.

use std::fmt::Write as _;

use clap::Command;

/// Each title with its commands. The daily ones come first.
const GROUPS: &[(&str, &str)] = &[
    ("Daily commands", "status doctor members kv services catalog context login logout"),
    ("Commands for scripts", "lock session txn watch"),
    ("Commands for one host", "agent validate reload maint monitor info debug join leave"),
    ("Commands for the cluster", "snapshot usage quota join-token operator force-leave exec event rtt bench"),
    ("Commands for security", "acl rotate keyring keygen tls"),
    ("Commands for the service mesh", "connect intention config xds"),
    ("Commands for migration", "etcd zookeeper"),
];

/// The title of the commands that no group names.
const OTHERS: &str = "Other commands";

/// Replaces the alphabetical list in the help of the program.
pub(super) fn grouped(root: Command) -> Command {
    let is_grouped = |name: &str| GROUPS.iter().any(|(_, names)| names.split(' ').any(|listed| listed == name));
    let others = Vec::from_iter(root.get_subcommands().map(Command::get_name).filter(|name| !is_grouped(name)));
    let others = others.join(" ");
    let width = root.get_subcommands().map(|command| command.get_name().len()).max().unwrap_or(0);
    let (header, literal) = (root.get_styles().get_header(), root.get_styles().get_literal());
    let mut page = String::from("{about-with-newline}\n{usage-heading} {usage}\n");
    for (title, names) in GROUPS.iter().copied().chain([(OTHERS, others.as_str())]) {
        writeln!(page, "\n{header}{title}:{header:#}").expect("a String takes every text");
        for command in names.split(' ').filter_map(|name| root.find_subcommand(name)) {
            let (name, about) = (command.get_name(), command.get_about().cloned().unwrap_or_default());
            writeln!(page, "  {literal}{name:width$}{literal:#}  {about}").expect("a String takes every text");
        }
    }
    page += &format!("\n{header}Options:{header:#}\n{{options}}{{after-help}}");
    root.help_template(page)
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;
    use crate::cli::Cli;

    #[test]
    fn the_groups_name_only_commands_and_each_once() {
        let mut names = Vec::from_iter(GROUPS.iter().flat_map(|(_, names)| names.split(' ')));
        let root = Cli::command();
        assert!(names.iter().all(|name| root.find_subcommand(name).is_some()));
        names.sort_unstable();
        assert!(names.windows(2).all(|pair| pair[0] != pair[1]));
    }
}
