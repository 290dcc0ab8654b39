# Starts an agent on a host, and first asks for the program if the host lacks it. delivery.rs sends this script as one line without the
# comments. So each line ends with a semicolon or a keyword. The login shell can be of any kind, so there are no single quotes or backslashes.
version=$1 hash=$2 size=$3; shift 3; set -f; umask 077;
say() { echo "rumormill start: $*"; };
sum() { { sha256sum || shasum -a 256; } <"$1" 2>/dev/null | cut -c 1-64; };
if [ "$(rumormill --version 2>/dev/null </dev/null)" = "$version" ]; then say ready; exec rumormill "$@"; fi;
[ -n "$(sum /dev/null)" ] || { say no-hash; exit 1; };
# Another user could have made the directory in /tmp, or a link with its name.
for cache in "${XDG_CACHE_HOME:-$HOME/.cache}/rumormill-agent" "${TMPDIR:-/tmp}/rumormill-agent-$(id -u)" ""; do
    [ -n "$cache" ] || { say no-directory; exit 1; };
    [ -L "$cache" ] || { mkdir -p "$cache" && [ -O "$cache" ] && chmod 700 "$cache" && mkdir -p "$cache/$hash" && touch "$cache/$hash" && break; };
done 2>/dev/null;
file=$cache/$hash/rumormill;
if [ -f "$file" ] && [ "$(sum "$file")" = "$hash" ]; then :; else
    find "$cache" -mindepth 1 -maxdepth 1 -type d -mtime +7 -exec rm -rf {} + 2>/dev/null;
    # Hosts can share their home directory, so the file gets its name only when it is complete.
    part=$(mktemp "$file.XXXXXX") || { say no-directory; exit 1; };
    say send "$(uname -sm)";
    head -c "$size" >"$part";
    [ "$(sum "$part")" = "$hash" ] && chmod 700 "$part" && mv -f "$part" "$file" || { rm -f "$part"; say damaged "$cache"; exit 1; };
fi;
answer=$("$file" --version 2>&1 </dev/null) || { say failed $answer "(exit code $?)"; exit 1; };
say ready; exec "$file" "$@"
