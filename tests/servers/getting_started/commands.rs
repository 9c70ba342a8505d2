//! Runs the commands of docs/getting-started.md as written, with prebuilt binaries instead of `cargo`.

use std::io::Write as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use millstream_tests::engine;
use millstream_tests::guard::DirGuard;
use millstream_tests::paths::repo_root;
use millstream_tests::server;
use millstream_tests::wait;

/// The page's shell blocks, each with the text after `sh` in its opening fence.
fn blocks(page: &str) -> Vec<(String, String)> {
    let mut out = Vec::new();
    for block in page.split("\n```sh").skip(1) {
        let (kind, rest) = block.split_once('\n').unwrap();
        out.push((kind.trim().to_owned(), rest.split("\n```").next().unwrap().to_owned()));
    }
    out
}

/// The example that the page starts, which `cargo test` builds beside the tests.
fn playground() -> PathBuf {
    let tests = std::env::current_exe().unwrap();
    let path = tests.ancestors().nth(2).unwrap().join("examples/playground");
    if !path.exists() {
        let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
        let build = Command::new(cargo)
            .args(["build", "--workspace", "--example", "playground", "--manifest-path"])
            .arg(repo_root().join("Cargo.toml"))
            .status();
        assert!(build.unwrap().success());
    }
    path
}

fn program(folder: &Path, name: &str, text: &str) {
    let path = folder.join(name);
    std::fs::write(&path, text).unwrap();
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o755)).unwrap();
}

/// An engine process that is killed when the test ends.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        self.0.kill().ok();
    }
}

#[test]
fn the_first_pipeline_works_as_it_is_written() {
    if server::lease().is_none() {
        return;
    }
    let page = std::fs::read_to_string(repo_root().join("docs/getting-started.md")).unwrap();
    let home = DirGuard::temp().unwrap();
    let programs = home.path().join("programs");
    std::fs::create_dir(&programs).unwrap();
    program(&programs, "cargo", "#!/bin/sh\n[ \"$*\" = 'build --bin millstream --example playground' ]\n");
    program(&programs, "millstream", &format!("#!/bin/sh\nexec '{}' \"$@\"\n", engine::binary().display()));
    let examples = home.path().join("target/debug/examples");
    std::fs::create_dir_all(&examples).unwrap();
    std::os::unix::fs::symlink(playground(), examples.join("playground")).unwrap();
    let path = format!("{}:{}", programs.display(), std::env::var("PATH").unwrap());
    let log = home.path().join("log");
    let begin = |text: &str| -> Child {
        std::fs::write(&log, "").unwrap();
        // `exec` the last program, so that it receives the signals.
        let (before, last) = text.trim_end().rsplit_once('\n').unwrap_or_else(|| ("", text.trim_end()));
        let last = if last.starts_with("export") { last.to_owned() } else { format!("exec {last}") };
        let text = format!("{before}\n{last}");
        let mut command = Command::new("bash");
        command.args(["-euc", &text]).current_dir(home.path()).env("PATH", &path).stdin(Stdio::piped());
        command.stderr(std::fs::File::options().append(true).open(&log).unwrap()).spawn().unwrap()
    };
    let read = |name: &str| std::fs::read_to_string(home.path().join(name)).unwrap();
    let (mut servers, mut running, mut answered) = (None::<Child>, None, false);
    for (kind, text) in blocks(&page) {
        let mut type_it = || writeln!(servers.as_mut().unwrap().stdin.as_mut().unwrap(), "{text}").unwrap();
        match kind.split_once(' ').unwrap_or((&kind, "")) {
            ("playground", _) => {
                servers = Some(begin(&text));
                wait::until("the playground", || read("log").contains("Ready"));
                std::fs::rename(&log, home.path().join("playground.log")).unwrap();
            }
            ("until-stopped", _) => running = Some(Running(begin(&text))),
            ("typed", _) => type_it(),
            ("answers", answer) => wait::until(answer, || {
                type_it();
                answered = read("playground.log").contains(answer);
                answered
            }),
            _ => assert!(begin(&text).wait().unwrap().success(), "{text}\n{}", read("log")),
        }
    }
    assert!(answered);
    // Simulate Ctrl-C.
    let Running(engine) = &mut running.unwrap();
    assert!(Command::new("sh").args(["-c", &format!("kill -INT {}", engine.id())]).status().unwrap().success());
    assert!(engine.wait().unwrap().success() && !read("log").contains("readable by all"), "{}", read("log"));
    // Simulate Ctrl-D.
    let mut playground = servers.unwrap();
    drop(playground.stdin.take());
    assert!(playground.wait().unwrap().success());
    let said = std::fs::read_to_string(home.path().join("playground.log")).unwrap();
    let rows = said.lines().filter_map(|line| line.strip_suffix(" rows")?.rsplit_once(": ")?.1.parse::<u64>().ok());
    assert!(rows.sum::<u64>() >= 10_000, "{said}");
}
