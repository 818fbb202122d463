//! Tests of probes that run programs.

use std::fs;
use std::pin::pin;

use super::*;

fn shell(script: &str) -> ProbeTarget {
    ProbeTarget::Command { words: ["sh", "-c", script].map(str::to_owned).to_vec() }
}

/// Processes with this word in their command line. Zombies have none.
fn with_word(word: &str) -> Vec<String> {
    let processes = fs::read_dir("/proc").unwrap().flatten().map(|entry| entry.path().join("cmdline"));
    let lines = processes.filter_map(|path| Some(fs::read_to_string(path).ok()?.replace('\0', " ")));
    lines.filter(|line| line.contains(word)).collect()
}

async fn until(world: &World, what: &str, mut reached: impl FnMut() -> bool) {
    let wait = async {
        while !reached() {
            world.sleep(Duration::from_millis(5)).await;
        }
    };
    world.timeout(TIMEOUT, wait).await.expect(what);
}

#[test]
fn the_exit_code_decides_and_both_outputs_are_shown() {
    block_on(async |world| {
        for (script, status, output) in [
            (
                "echo all is well; echo a warning >&2; echo and more",
                CheckStatus::Passing,
                "all is well\na warning\nand more\n",
            ),
            ("echo hm; exit 1", CheckStatus::Warning, "hm\n"),
            ("echo no; exit 2", CheckStatus::Critical, "no\n"),
            ("kill -9 $$", CheckStatus::Critical, ""),
            // The input of a command is empty. A command may close its outputs.
            ("cat; readlink /proc/self/fd/0", CheckStatus::Passing, "/dev/null\n"),
            ("exec >&- 2>&-; sleep 0.05; exit 1", CheckStatus::Warning, ""),
        ] {
            assert_eq!(see(&world, shell(script)).await, (status, output.to_owned()), "{script}");
        }
        for (words, reason) in [(vec!["/no/such/program".to_owned()], "No such file"), (Vec::new(), "cannot run")] {
            let (status, output) = see(&world, ProbeTarget::Command { words }).await;
            assert!(status == CheckStatus::Critical && output.contains(reason), "{output}");
        }
    })
    .unwrap();
}

#[test]
fn it_gets_no_socket_of_ours() {
    block_on(async |world| {
        let _listener = world.net.listen("127.0.0.1:0".parse().unwrap()).await.unwrap();
        let (_, output) = see(&world, shell("ls -l /proc/self/fd")).await;
        assert!(output.contains("/dev/null") && !output.contains("socket:"), "{output}");
    })
    .unwrap();
}

#[test]
fn long_output_is_cut_and_endless_output_ends_the_command() {
    block_on(async |world| {
        let short = |script| CheckProbe { output: 8, ..probe(shell(script)) };
        let result = run_probe(&world, &short("head -c 3000000 /dev/zero | tr '\\0' x; echo end")).await;
        let cut = "Captured 8 of 3000004 bytes\n...\nxxxxend\n".to_owned();
        assert_eq!(result, ProbeResult { status: CheckStatus::Passing, output: cut });
        let result = run_probe(&world, &short("exec yes 1234567")).await;
        assert!(
            result.status == CheckStatus::Critical && result.output.starts_with("it printed more than"),
            "{result:?}"
        );
    })
    .unwrap();
}

#[test]
fn a_command_that_hangs_ends_with_all_its_children() {
    block_on(async |world| {
        // A unique number to find the processes by. `timeout` creates its own process group.
        let mark = format!("987{}", world.entropy.below(1 << 40));
        let script =
            format!("trap '' TERM HUP; sleep {mark} & (sleep {mark} &) ; timeout {mark} sleep {mark} & echo on; wait");
        let late = (CheckStatus::Critical, "Timed out (300ms) running check".to_owned());
        assert_eq!(see_shortly(&world, shell(&script)).await, (late.0, format!("{}\n\non\n", late.1)));
        until(&world, "all are gone", || with_word(&mark).is_empty()).await;
        // The program has ended, but its child could still write output.
        assert_eq!(see_shortly(&world, shell(&format!("sleep {mark} & exit 0"))).await, late);
        until(&world, "it is gone", || with_word(&mark).is_empty()).await;

        // The future of a running probe is dropped.
        {
            let target = probe(shell(&script));
            let mut given_up = pin!(run_probe(&world, &target));
            let begun = until(&world, "all have begun", || with_word(&mark).len() >= 5);
            tokio::select! {
                result = &mut given_up => panic!("{result:?}"),
                () = begun => {}
            }
        }
        until(&world, "all are gone again", || with_word(&mark).is_empty()).await;
        until(&world, "nobody is left to be waited for", || {
            let ours = fs::read_to_string(format!("/proc/{0}/task/{0}/children", std::process::id())).unwrap();
            let state = |id: &str| fs::read_to_string(format!("/proc/{id}/stat")).unwrap_or_default();
            !ours.split_whitespace().any(|id| state(id).contains("(sh) Z"))
        })
        .await;
    })
    .unwrap();
}

#[test]
fn what_a_command_leaves_running_on_purpose_runs_on() {
    block_on(async |world| {
        let mark = format!("986{}", world.entropy.below(1 << 40));
        let script = format!("sleep {mark} > /dev/null 2>&1 & echo $!");
        let (status, id) = see(&world, shell(&script)).await;
        assert_eq!((status, with_word(&mark).len()), (CheckStatus::Passing, 1));
        assert_eq!(see(&world, shell(&format!("kill {id}"))).await.0, CheckStatus::Passing);
    })
    .unwrap();
}
