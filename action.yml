# Compares a gossip program before and after a pull request: docs/guide/PROGRAMS.md#gate-pull-requests
name: rumormill
description: Fails if a change makes a gossip program send more bytes, detect failures later, or declare live nodes dead
branding:
  icon: activity
  color: blue

inputs:
  run:
    description: Recipe or executable to measure, relative to the top directory of your repository
    default: ""
  build:
    description: Command that builds your program, such as "cargo build --release"
    default: ""
  before:
    description: Instead of run, the recipe or executable of the old version, which an earlier step has built
    default: ""
  after:
    description: The recipe or executable of the new version, if before is set
    default: ""
  require:
    description: Limits of single metrics, one on each line, such as "bandwidth <= +10%"
    default: ""
  options:
    description: More options of "rumormill gate", such as "--nodes 50 --budget 10m"
    default: ""
  comment:
    description: Whether to write the result as a comment on the pull request. The job needs "pull-requests" set to "write"
    default: "false"

runs:
  using: composite
  steps:
    - name: Identify this version of rumormill
      id: source
      shell: bash
      run: |
        # "rumormill gate" builds the old version there.
        echo "old=$(dirname "$GITHUB_WORKSPACE")/.$(basename "$GITHUB_WORKSPACE").rumormill-gate" >>"$GITHUB_OUTPUT"
        cd "$GITHUB_ACTION_PATH"
        sum=$(find Cargo.lock Cargo.toml crates scenarios -type f -print0 | sort -z | xargs -0 sha256sum | sha256sum)
        echo "sum=${sum:0:16}" >>"$GITHUB_OUTPUT"
    - name: Find rumormill
      uses: actions/cache@v4
      with:
        path: ~/.rumormill
        key: rumormill-${{ runner.os }}-${{ runner.arch }}-${{ steps.source.outputs.sum }}
    - name: Find the old version
      uses: actions/cache@v4
      with:
        path: ${{ steps.source.outputs.old }}
        key: rumormill-old-${{ runner.os }}-${{ runner.arch }}-${{ github.job }}-${{ github.event.pull_request.base.sha || github.sha }}
        # The build of an earlier commit still saves most of the time.
        restore-keys: rumormill-old-${{ runner.os }}-${{ runner.arch }}-${{ github.job }}-
    - name: Install rumormill
      shell: bash
      run: |
        if [[ ! -x ~/.rumormill/bin/rumormill ]]; then
          mkdir -p ~/.rumormill/bin
          # The last part of the path is the version, such as v0.1.0. Only a released version has a program to download.
          release=$GITHUB_SERVER_URL/$GITHUB_ACTION_REPOSITORY/releases/download/$(basename "$GITHUB_ACTION_PATH")
          curl --fail --silent --show-error --location "$release/rumormill-$(uname -m)-unknown-linux-musl.tar.gz" |
            tar --extract --gzip --directory ~/.rumormill/bin rumormill ||
            cargo install --locked --root ~/.rumormill --path "$GITHUB_ACTION_PATH/crates/apps/rumormill"
        fi
        # Programs run in network namespaces of their own.
        sudo sysctl -q -w kernel.apparmor_restrict_unprivileged_userns=0 || true
        sudo chmod a+rw /dev/net/tun
    - name: Compare both versions
      id: compare
      shell: bash
      env:
        RUN: ${{ inputs.run }}
        BUILD: ${{ inputs.build }}
        BEFORE: ${{ inputs.before }}
        AFTER: ${{ inputs.after }}
        REQUIRE: ${{ inputs.require }}
        OPTIONS: ${{ inputs.options }}
        BASE: ${{ github.event.pull_request.base.sha }}
      run: |
        PATH=~/.rumormill/bin:$PATH
        if [[ -z $BASE$BEFORE ]]; then
          # Without a pull request, there is nothing to compare. This fills the cache.
          rumormill gate "$RUN" --base "$GITHUB_SHA" --build "$BUILD" --prepare
          echo "code=0" >>"$GITHUB_OUTPUT"
          exit
        fi
        # Each use of the action has its own directory, whose random ending also names the artifact.
        home=$(mktemp -d "$RUNNER_TEMP/rumormill.XXXXXX")
        out=$home/result
        printf 'out=%s\nending=%s\n' "$out" "${home##*.}" >>"$GITHUB_OUTPUT"
        read -rd '' -a more <<<"$OPTIONS" || true
        while IFS= read -r limit; do
          [[ -z $limit ]] || more+=(--require "$limit")
        done <<<"$REQUIRE"
        code=0
        if [[ -n $BEFORE ]]; then
          rumormill gate "$BEFORE" "$AFTER" "${more[@]}" --out "$out" || code=$?
        else
          rumormill gate "$RUN" --base "$BASE" --build "$BUILD" "${more[@]}" --out "$out" || code=$?
        fi
        echo "code=$code" >>"$GITHUB_OUTPUT"
        if [[ -f $out/comment.md ]]; then
          cat "$out/comment.md" >>"$GITHUB_STEP_SUMMARY"
          echo "found=true" >>"$GITHUB_OUTPUT"
        fi
    - name: Keep the results
      id: keep
      if: steps.compare.outputs.found
      uses: actions/upload-artifact@v4
      with:
        name: rumormill-${{ github.job }}-${{ steps.compare.outputs.ending }}
        path: ${{ steps.compare.outputs.out }}
    # A pull request from a fork may not comment. The summary of the run has the same text.
    - name: Comment
      if: inputs.comment == 'true' && steps.compare.outputs.found && github.event.pull_request.head.repo.full_name == github.repository
      shell: bash
      env:
        GH_TOKEN: ${{ github.token }}
        NUMBER: ${{ github.event.pull_request.number }}
        KEPT: ${{ steps.keep.outputs.artifact-url }}
        COMMENT: ${{ steps.compare.outputs.out }}/comment.md
        # Finds the comment of an earlier run.
        MARK: "<!-- rumormill ${{ github.job }} ${{ inputs.run }}${{ inputs.after }} -->"
      run: |
        printf '\n[Chart and all metrics](%s)\n%s\n' "$KEPT" "$MARK" >>"$COMMENT"
        comments=repos/$GITHUB_REPOSITORY/issues
        earlier=$(gh api --paginate "$comments/$NUMBER/comments" --jq '.[] | select(.body | contains(env.MARK)) | .id' | tail -n 1)
        if [[ -n $earlier ]]; then
          gh api --silent --method PATCH "$comments/comments/$earlier" --field "body=@$COMMENT"
        else
          gh api --silent "$comments/$NUMBER/comments" --field "body=@$COMMENT"
        fi
    - name: Verdict
      shell: bash
      env:
        CODE: ${{ steps.compare.outputs.code }}
      run: exit "$CODE"
