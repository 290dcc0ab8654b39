# A part of the scripts that compare the working tree with another commit. They run in the root of the repository.

# The files of the other commit. They stay, so the next comparison builds only what differs.
BASE_TREE=$PWD/target/base

# Cargo chooses the same features for these packages as for `cargo bench`, so both share one build.
PACKAGES=(-p rumormill -p rumormill-benches)

# check_out_base COMMIT: puts the files of a commit into BASE_TREE.
check_out_base() {
    local commit
    commit=$(git rev-parse --verify --quiet "$1^{commit}") || { echo "$1 is not a commit of this repository" >&2; return 2; }
    [[ -d $BASE_TREE/.git ]] || git init --quiet "$BASE_TREE"
    git -C "$BASE_TREE" fetch --quiet --depth 1 "file://$PWD" "$commit"
    git -C "$BASE_TREE" checkout --quiet --force --detach "$commit"
}
