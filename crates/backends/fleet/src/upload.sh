# shellcheck shell=sh
# Starts an agent on a host, first requesting the executable if it is missing. upload.rs strips the comments
# and joins the lines, so every statement needs its semicolon. The login shell is unknown, so avoid single
# quotes and backslashes.
version=$1 hash=$2; shift 2; set -f; umask 077;
say() { echo "rumormill start: $*"; };
sum() { { sha256sum || shasum -a 256; } <"$1" 2>/dev/null | cut -c 1-64; };
say platform "$(uname -sm)"; read -r platform || exit 1;
# A build for another platform has a different hash, so only its version can be compared.
if [ "$platform" = other ]; then
    [ "$(rumormill --version 2>/dev/null </dev/null)" = "$version" ] ||
        { say other-platform "$(uname -sm)"; exit 1; };
    say ready; exec rumormill "$@";
fi;
[ -n "$(sum /dev/null)" ] || { say no-hash; exit 1; };
file=$(command -v rumormill);
if [ -f "$file" ] && [ "$(sum "$file")" = "$hash" ]; then say ready; exec "$file" "$@"; fi;
# Another user can plant a directory or symlink in /tmp at any time, so enter the directory, verify where we
# are, and use only relative paths afterward. `env` bypasses the shell's cached pwd.
# shellcheck disable=SC3067 # dash, bash and BusyBox all have `test -O`.
enter() {
    mkdir -p "$1" && cd -P "$1" && parent=$(env pwd -P) && mkdir -p "$2" && cd -P "./$2" &&
    [ "$(env pwd -P)" = "${parent%/}/$2" ] && [ -O . ] && chmod 700 . &&
    mkdir -p "$hash" && [ -O "$hash" ] && touch "$hash";
};
{ enter "${XDG_CACHE_HOME:-$HOME/.cache}" rumormill-agent ||
    enter "${TMPDIR:-/tmp}" "rumormill-agent-$(id -u)"; } 2>/dev/null ||
    { say no-directory; exit 1; };
file=./$hash/rumormill;
if [ -f "$file" ] && [ "$(sum "$file")" = "$hash" ]; then :; else
    find . -mindepth 1 -maxdepth 1 -type d -mtime +7 -exec rm -rf {} + 2>/dev/null;
    # Hosts may share a home directory, so rename the file into place only once it is complete.
    part=$(mktemp "$file.XXXXXX") || { say no-directory; exit 1; };
    for unpack in "zstd -d" "gzip -d" cat; do command -v "${unpack% *}" >/dev/null && break; done;
    say send "${unpack% *}";
    read -r size && head -c "$size" | $unpack >"$part";
    # shellcheck disable=SC2015 # The cleanup should run if any of the three fails.
    [ "$(sum "$part")" = "$hash" ] && chmod 700 "$part" && mv -f "$part" "$file" ||
        { rm -f "$part"; say damaged "$PWD"; exit 1; };
fi;
# shellcheck disable=SC2086 # Word splitting joins the lines of the answer.
answer=$("$file" --version 2>&1 </dev/null) || { say failed $answer "(exit code $?)"; exit 1; };
say ready; exec "$file" "$@"
