//! Turns the counts of a sweep into a report of what it did not reach.

use std::collections::BTreeMap;
use std::path::Path;

/// The distributed code, by its directories and files.
const AREAS: &[(&str, &[&str])] = &[
    ("raft", &["crates/cluster/src/raft"]),
    ("leader", &["crates/cluster/src/leader"]),
    ("gossip", &["crates/network/src/gossip"]),
    ("forwarding", &["crates/agent/src/forward"]),
    (
        "anti-entropy",
        &[
            "crates/agent/src/agent/calls.rs",
            "crates/agent/src/agent/remote.rs",
            "crates/agent/src/agent/local/unsent.rs",
            "crates/agent/src/agent/coordinate.rs",
            "crates/agent/src/agent/refusals.rs",
            "crates/agent/src/agent/resync.rs",
            "crates/agent/src/agent/servers.rs",
            "crates/agent/src/agent/sync_service.rs",
            "crates/agent/src/agent/anti_entropy.rs",
        ],
    ),
    ("store", &["crates/store/src/store"]),
    (
        "ACL",
        &[
            "crates/state/src/acl",
            "crates/state/src/state/acl.rs",
            "crates/consul/src/http/authorize.rs",
            "crates/agent/src/context",
        ],
    ),
];

/// All directories and files that the report is about.
pub fn paths() -> impl Iterator<Item = &'static str> {
    AREAS.iter().flat_map(|(_, paths)| paths.iter().copied())
}

/// The obligations that no engine has counted. Each line has a count, a tab, and an obligation.
pub fn unreached(counts: &str) -> String {
    let mut reached: BTreeMap<&str, bool> = BTreeMap::new();
    for (count, item) in counts.lines().filter_map(|line| line.split_once('\t')) {
        *reached.entry(item).or_default() |= count != "0";
    }
    let rows =
        String::from_iter(reached.iter().filter(|(_, reached)| !**reached).map(|(item, _)| format!("  {item}\n")));
    format!("\nobligations that no seed reached\n{}", if rows.is_empty() { "  none\n" } else { &rows })
}

/// The lines that no seed has reached, and the share of the others in each area. `lcov` names files below `tree`.
pub fn lines(lcov: &str, tree: &Path) -> String {
    let mut text = String::from("\nlines that no seed reached\n");
    let mut sums = vec![(0, 0); AREAS.len()];
    for record in lcov.split("SF:").skip(1) {
        let file = Path::new(record.lines().next().unwrap_or_default());
        let file = file.strip_prefix(tree).unwrap_or(file);
        let area = AREAS.iter().position(|(_, paths)| paths.iter().any(|path| file.starts_with(path)));
        let Some(area) = area else { continue };
        let counts = record.lines().filter_map(|line| line.strip_prefix("DA:")?.split_once(','));
        let lines: Vec<(&str, bool)> = counts.map(|(line, count)| (line, count != "0")).collect();
        sums[area].0 += lines.iter().filter(|(_, reached)| *reached).count();
        sums[area].1 += lines.len();
        let range = |run: &[(&str, bool)]| match run {
            [(only, false)] => Some(only.to_string()),
            [(first, false), .., (last, _)] => Some(format!("{first}-{last}")),
            _ => None,
        };
        let ranges: Vec<String> = lines.chunk_by(|one, next| one.1 == next.1).filter_map(range).collect();
        if !ranges.is_empty() {
            text += &format!("  {}: {}\n", file.display(), ranges.join(", "));
        }
    }
    text += &format!("\n{:<14}{:>8}{:>8}\n", "area", "reached", "lines");
    let all = sums.iter().fold((0, 0), |sum, area| (sum.0 + area.0, sum.1 + area.1));
    for (name, (reached, lines)) in AREAS.iter().map(|(name, _)| *name).zip(sums).chain([("all", all)]) {
        text += &format!("{name:<14}{reached:>8}{lines:>8}{:>7.1} %\n", 100.0 * reached as f64 / lines.max(1) as f64);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_path_of_an_area_exists() {
        let missing: Vec<&str> = paths().filter(|path| !crate::workspace::root().join(path).exists()).collect();
        assert_eq!(missing, [""; 0]);
    }

    #[test]
    fn lines_are_counted_by_area_and_gaps_are_joined() {
        let lcov = "SF:/t/crates/agent/src/forward/a.rs\nDA:1,5\nDA:2,0\nDA:4,0\nDA:5,10\nDA:9,0\nend_of_record\n\
                    SF:/t/src/cli/b.rs\nDA:1,0\nend_of_record\nSF:/t/crates/agent/src/agent/anti_entropy.rs\nDA:1,1\nend_of_record\n";
        let report = lines(lcov, Path::new("/t"));
        let rows: Vec<String> =
            report.lines().map(|row| row.split_whitespace().collect::<Vec<_>>().join(" ")).collect();
        for row in [
            "crates/agent/src/forward/a.rs: 2-4, 9",
            "forwarding 2 5 40.0 %",
            "anti-entropy 1 1 100.0 %",
            "all 3 6 50.0 %",
        ] {
            assert!(rows.contains(&row.to_owned()), "{row}: {report}");
        }
        assert!(!report.contains("b.rs") && !report.contains("anti_entropy.rs"), "{report}");
    }

    #[test]
    fn what_one_engine_has_reached_is_not_listed() {
        let one = "1\troute GET /a\n0\troute GET /b\n0\topcode 1\n";
        let other = "0\troute GET /a\n0\troute GET /b\n20\topcode 1\n";
        let wanted = "\nobligations that no seed reached\n  route GET /b\n";
        assert_eq!(unreached(&format!("{one}{other}")), wanted);
    }
}
