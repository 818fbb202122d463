"""The report of the outcomes of one row that have the same conditions."""

from collections.abc import Callable

from harness.report import Report, duration, megabytes, ratio
from harness.workload import Work
from scenarios.large.outcome import Outcome
from scenarios.large.rows import ROWS

METHOD = (
    "Each system runs alone, on three servers, and is offered the same load. Halfway through, a follower is killed "
    "and an empty server joins. A run lasts longer if its work is not done. At the other follower, a light client, "
    "the *bystander*, shows how the load affects other users: it sends 5 writes and 5 linearizable reads a second, "
    "and renews 10 sessions with a TTL of 15 s. Its timeout is 15 s. Memory is the resident memory of the largest "
    "server. After loading and after the run, Consul and etcd collect their garbage, and each system idles for a "
    "tenth of the run's time before its memory is measured. All systems have their default timers. quorate and etcd "
    "have a quota of 8 GiB, and etcd has kubeadm's `--snapshot-count=10000`."
)

count = "{:,.0f}".format

# The label and the format of each metric, and whether its ratio means something.
METRICS: dict[str, tuple[str, Callable[[float], str], bool]] = {
    "cpu": ("CPU time of all servers", duration, True),
    "peak": ("memory: peak", megabytes, True),
    "median": ("memory: median of the run", megabytes, True),
    "settled": ("memory: settled", megabytes, True),
    "settled_anonymous": ("memory: settled, without mapped files", megabytes, True),
    "settled_disk": ("disk of a server", megabytes, True),
    "backup_bytes": ("size of the backup", megabytes, True),
    "agent_cpu": ("CPU time of all agents", duration, True),
    "agent_peak": ("memory of the largest agent: peak", megabytes, True),
    "change_bytes": ("bytes for each change and agent", count, True),
    "agent_bytes": ("bytes to an agent in the whole run", count, True),
    "elections": ("elections (growth of the raft term)", count, False),
    "lost_sessions": ("lost sessions", count, False),
    "restore_sessions": ("further sessions that the restore ended", count, False),
    "bystander_failed": ("bystander: failed requests", count, False),
    "bystander_slowest": ("bystander: slowest successful request", duration, False),
    "snapshots": ("new follower: snapshots", count, False),
    "replacement": ("new follower: time until it votes and has caught up", duration, False),
    "loading_cpu": ("loading: CPU time of all servers", duration, True),
    "loading_elections": ("loading: elections", count, False),
    "loaded": ("loading: memory afterwards", megabytes, True),
    "duration": ("duration of the run", duration, False),
    "generator_cpu": ("CPU time of the load generator", duration, False),
    "other_cpu": ("CPU time of other programs on the machine", duration, False),
}


def work_cell(work: Work | None) -> str:
    if not work:
        return ""
    failed = f", **{work.failed:,} failed**" if work.failed else ""
    return f"{work.served:,}{failed}" + (f" (slowest: {duration(work.longest)})" if work.longest else "")


def one_line(text: str) -> str:
    return " ".join(text.split())


def describe(report: Report, outcome: Outcome) -> None:
    row = ROWS[outcome.row]
    full = row.scaled | row.fixed
    changed = [f"`{name}={size}` (of {full[name]:,})" for name, size in outcome.sizes.items() if size != full[name]]
    sizes = f" **Sizes that differ from the defaults:** {', '.join(changed)}." if changed else ""
    title = f"**{row.__name__}, {outcome.seconds:g} s on {outcome.machine}.**"
    report.note(f"{title} {row.description.format(**outcome.sizes)}{sizes}")


def write(report: Report, outcomes: list[Outcome]) -> None:
    """Ratios are those of the first outcome to the last, and only if both have finished."""
    first, last = outcomes[0], outcomes[-1]
    compared = first is not last and not first.failure and not last.failure
    describe(report, first)
    names = [outcome.system + (" (did not finish)" if outcome.failure else "") for outcome in outcomes]
    lines = [["", *names, f"{first.system} / {last.system}"]]
    for name, (label, form, has_ratio) in METRICS.items():
        cells = [form(outcome.metrics[name]) if name in outcome.metrics else "" for outcome in outcomes]
        if any(cells):
            quotient = ratio(first.metrics[name], last.metrics[name], digits=3) if has_ratio and all(cells) else ""
            lines.append([label, *cells, quotient])
    for name in dict.fromkeys(name for outcome in outcomes for name in outcome.work):
        lines.append([f"completed: {name}", *(work_cell(outcome.work.get(name)) for outcome in outcomes), ""])
    head, *rows = lines if compared else [line[:-1] for line in lines]
    report.table(head, rows)

    absent = {"quorate", ROWS[first.row].peer} - {outcome.system for outcome in outcomes}
    notes = [f"{name} has no result with these sizes and this duration, so it is not compared." for name in absent]
    for outcome in outcomes:
        report.versions[outcome.system] = outcome.version
        notes += [f"{outcome.system} did not finish. {outcome.failure}"] if outcome.failure else []
        notes += [f"{outcome.system}: {remark}" for remark in outcome.remarks]
        notes += [f"{outcome.system}, {name}: {work.example}" for name, work in outcome.work.items() if work.failed]
    if notes:
        report.paragraphs.append("\n".join(f"- {one_line(note)}" for note in notes))
