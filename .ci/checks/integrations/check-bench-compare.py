#!/usr/bin/env python3
"""Tests the gate of scripts/bench-compare with real git, cargo and valgrind, on loops of known length."""

import pathlib
import re
import shutil
import subprocess
import tempfile
import unittest

SCRIPTS = pathlib.Path(__file__).resolve().parents[3] / "scripts"
MANIFEST = """
package = { name = "loops", edition = "2024" }
bench = [{ name = "instructions", path = "instructions.rs", harness = false }]
[workspace]
"""
COUNTER = """
fn main() {
    for (name, steps) in include_str!("steps.txt").lines().filter_map(|line| line.split_once('=')) {
        match std::env::args().nth(2) {
            None => println!("1 {name}"),
            Some(chosen) if chosen == name => counted(steps.parse().unwrap()),
            Some(_) => {}
        }
    }
}

#[inline(never)]
fn counted(steps: u32) {
    for step in 0..steps * 1000 {
        std::hint::black_box(step);
    }
}
"""


class Gate(unittest.TestCase):
    def setUp(self):
        self.home = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.clone = self.home / "origin"
        shutil.copytree(SCRIPTS, self.clone / "scripts")
        (self.clone / "Cargo.toml").write_text(MANIFEST)
        (self.clone / "instructions.rs").write_text(COUNTER)
        (self.clone / ".gitignore").write_text("target\n__pycache__\n")
        subprocess.run(["cargo", "generate-lockfile", "--quiet"], cwd=self.clone, check=True)
        self.git("init", "--initial-branch=main")
        self.base = self.commit("Start\n\nAccept-Regression: *: This predates every change")

    def git(self, *arguments):
        command = ["git", "-c", "user.name=Test", "-c", "user.email=test@example.com", *arguments]
        return subprocess.run(command, cwd=self.clone, capture_output=True, text=True, check=True).stdout

    def commit(self, message, steps="encode=100 decode=100"):
        (self.clone / "steps.txt").write_text(steps.replace(" ", "\n"))
        self.git("add", ".")
        self.git("commit", "--allow-empty", "--message", message)
        return self.git("rev-parse", "HEAD").strip()

    def switch_to_shallow_clone(self):
        self.git("clone", "--depth=1", self.clone.as_uri(), self.home / "shallow")
        self.clone = self.home / "shallow"

    def compare(self, *arguments, code):
        command = [self.clone / "scripts/bench-compare", "--instructions-only", *arguments]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return re.sub(" +", " ", done.stdout)

    def test_only_a_first_push_may_lack_a_base(self):
        self.assertIn("`encode`", self.compare("0" * 40, code=0))
        self.switch_to_shallow_clone()
        self.compare("1" * 40, code=2)
        self.compare("", code=2)

    def test_the_threshold_applies_to_uncommitted_changes(self):
        (self.clone / "steps.txt").write_text("encode=104\ndecode=102")
        table = self.compare("HEAD", code=1)
        self.assertRegex(table, r"(?s)`encode` \| ❌.*\+4\.0%.*<details>.*`decode`.*\+2\.0%")
        self.compare("HEAD", "^dec", code=0)
        self.compare("HEAD", "misspelled", code=2)

    def test_each_base_gets_its_own_build(self):
        slower = self.commit("Slow down", "encode=110")
        self.compare(slower, code=0)
        self.compare(self.base, code=1)
        self.compare(slower, code=0)

    def test_the_base_has_its_own_cargo_configuration(self):
        (self.clone / ".cargo").mkdir()
        (self.clone / ".cargo/config.toml").write_text("profile.release.opt-level = 0")
        self.compare("HEAD", code=1)

    def test_removing_every_benchmark_fails(self):
        self.commit("Break the list", "")
        self.compare(self.base, code=2)

    def test_renaming_every_benchmark_fails(self):
        self.commit("Rename the benchmarks", "write=1000 read=1000")
        self.assertIn("Nothing was gated", self.compare(self.base, code=2))

    def test_added_and_removed_benchmarks_pass(self):
        self.commit("Replace a benchmark", "encode=100 merge=500")
        table = self.compare(self.base, code=0)
        self.assertIn("`merge` | added", table)
        self.assertIn("`decode` | removed", table)

    def test_a_trailer_needs_the_name_and_a_reason(self):
        for trailer in ["encode", "encode: REASON", "decode: Add a checksum"]:
            self.commit(f"Slow down\n\nAccept-Regression: {trailer}", "encode=110")
        self.switch_to_shallow_clone()
        self.assertIn("`encode` | ❌", self.compare(self.base, code=1))

    def test_a_shallow_clone_finds_an_earlier_trailer(self):
        self.commit("Slow down\n\nAccept-Regression: other,\n enc*: Add a | b", "encode=110")
        self.commit("Do something else", "encode=110")
        self.switch_to_shallow_clone()
        self.git("fetch", "--depth=1", "origin", self.base)
        self.assertIn(r"accepted: Add a \| b", self.compare(self.base, code=0))

    def test_a_trailer_survives_a_squash_merge(self):
        self.git("switch", "--create", "feature")
        self.commit("Prepare")
        self.commit("Slow down\n\nAccept-Regression: encode: Add a checksum", "encode=110")
        self.git("switch", "main")
        self.git("merge", "--squash", "feature")
        self.git("commit", "--no-edit")
        self.assertIn("accepted: Add a checksum |", self.compare(self.base, code=0))

    def test_a_trailer_is_reverted_with_its_commit(self):
        self.commit("Slow down\n\nAccept-Regression: encode: Add a checksum", "encode=110")
        self.git("revert", "--no-edit", "HEAD")
        self.commit("Slow down by accident", "encode=120")
        self.assertIn("`encode` | ❌", self.compare(self.base, code=1))

        self.git("reset", "--hard", "HEAD^")
        self.git("revert", "--no-edit", "HEAD")
        self.assertIn("accepted: Add a checksum", self.compare(self.base, code=0))

    def test_a_base_on_another_branch_is_fetched(self):
        self.git("switch", "--create", "feature")
        self.commit("Slow down", "encode=110")
        self.switch_to_shallow_clone()
        self.compare("origin/main", code=1)


if __name__ == "__main__":
    unittest.main()
