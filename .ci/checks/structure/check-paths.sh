#!/usr/bin/env bash
# Checks that the repository paths mentioned in code, help texts and documents exist.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../../.."

FOLDERS='\.ci|\.github|bench-results|benches|crates|docs|examples|fuzz|scripts|tests'
# Placeholders, build output, and a workflow in the reader's own repository.
UNTRACKED='[*{$]|\b(NAME|GROUP|FILE|DIR|target|node_modules)\b|workflows/gossip.yml'

status=0
while IFS=: read -r file line path; do
    # A path can start in any folder above the file, such as its crate.
    folder=./$file
    until [[ -e $folder/${path%.} || $folder == . ]]; do
        folder=${folder%/*}
    done
    [[ -e $folder/${path%.} ]] || { echo "$file:$line: $path does not exist"; status=1; }
done < <(git grep -InoP "(?<![\w./\$}-])(\.\./)*\K($FOLDERS)/[\w./=*{\$-]*" -- ':!*.json' ':!*.lock' | grep -Ev ":.*($UNTRACKED)")
exit "$status"
