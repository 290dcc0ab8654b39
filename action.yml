# Compares two built versions of a gossip program: docs/guide/ci.md#the-pull-request-action
name: rumormill
description: Fails if a change makes a gossip program send more bytes, detect failures later, or declare live nodes dead
branding:
  icon: activity
  color: blue

inputs:
  kind:
    description: '"recipe" for an unmodified program, or "library" for a command that starts a library adapter'
    required: true
  old:
    description: Recipe or command of the old version. An earlier step must build it
    required: true
  new:
    description: Recipe or command of the new version
    required: true
  scenario:
    description: Name of a preset, or a scenario file that ends with .toml. The default is "gate" for a library and "versions" for a recipe
    default: ""
  repetitions:
    description: Number of runs of each version. Fewer than three need a threshold. The default is 10 for "gate", and otherwise 5
    default: ""
  options:
    description: More options of "rumormill run", such as "--nodes 50 --on sim". White space separates them, and quotation marks have no effect
    default: ""
  threshold:
    description: Thresholds for individual metrics, one per line, such as "bandwidth <= +10%"
    default: ""
  only:
    description: Metrics that count besides lost data and those with a threshold, such as "bandwidth,detection"
    default: ""
  comment:
    description: Whether to write the result as a comment on the pull request. The job needs "pull-requests" set to "write"
    default: "false"

# Inputs reach a shell only as variables. An expression in a script would let an input run commands.
runs:
  using: composite
  steps:
    - name: Identify this version of rumormill
      id: source
      shell: bash
      run: |
        cd "$GITHUB_ACTION_PATH"
        # A build may not start on an older image.
        sum=$({ echo "${ImageOS:-}"; find Cargo.lock Cargo.toml crates -type f -print0 | sort -z | xargs -0 sha256sum; } | sha256sum)
        echo "sum=${sum:0:16}" >>"$GITHUB_OUTPUT"
    - name: Find rumormill
      id: find
      uses: actions/cache/restore@v6
      with:
        path: ~/.rumormill
        key: rumormill-${{ runner.os }}-${{ runner.arch }}-${{ steps.source.outputs.sum }}
    - name: Install rumormill
      shell: bash
      env:
        # In a composite action, this is only reliable when passed through `env`.
        ACTION_REPOSITORY: ${{ github.action_repository }}
      run: |
        if [[ ! -x ~/.rumormill/bin/rumormill ]]; then
          mkdir -p ~/.rumormill/bin
          # The last part of the path is the version, such as v0.1.0. Only a released version has a program to download.
          release=$GITHUB_SERVER_URL/$ACTION_REPOSITORY/releases/download/$(basename "$GITHUB_ACTION_PATH")
          curl --fail --silent --show-error --location "$release/rumormill-$(uname -m)-unknown-linux-musl.tar.gz" |
            tar --extract --gzip --directory ~/.rumormill/bin rumormill ||
            cargo install --locked --root ~/.rumormill --path "$GITHUB_ACTION_PATH/crates/apps/rumormill"
        fi
    # `actions/cache` would only save it if the whole job passes. Other pull requests can only read what a run on the
    # default branch has saved.
    - name: Keep rumormill
      if: steps.find.outputs.cache-hit != 'true'
      uses: actions/cache/save@v6
      with:
        path: ~/.rumormill
        key: ${{ steps.find.outputs.cache-primary-key }}
    - name: Allow network namespaces
      if: inputs.kind == 'recipe'
      shell: bash
      run: |
        sudo sysctl -q -w kernel.apparmor_restrict_unprivileged_userns=0 || true
        sudo chmod a+rw /dev/net/tun
    - name: Compare both versions
      id: compare
      shell: bash
      env:
        KIND: ${{ inputs.kind }}
        OLD: ${{ inputs.old }}
        NEW: ${{ inputs.new }}
        SCENARIO: ${{ inputs.scenario }}
        REPETITIONS: ${{ inputs.repetitions }}
        OPTIONS: ${{ inputs.options }}
        THRESHOLD: ${{ inputs.threshold }}
        ONLY: ${{ inputs.only }}
      run: |
        PATH=~/.rumormill/bin:$PATH
        # Each use of the action has its own directory, whose random ending also names the artifact.
        out=$(mktemp -d "$RUNNER_TEMP/rumormill.XXXXXX")
        code=0
        "$GITHUB_ACTION_PATH/scripts/compare-versions.sh" "$out" || code=$?
        if [[ -s $out/comment.md ]]; then
          cat "$out/comment.md" >>"$GITHUB_STEP_SUMMARY"
          printf 'out=%s\nending=%s\n' "$out" "${out##*.}" >>"$GITHUB_OUTPUT"
        fi
        exit "$code"
    - name: Keep the results
      id: keep
      if: ${{ !cancelled() && steps.compare.outputs.out }}
      uses: actions/upload-artifact@v7
      with:
        name: rumormill-${{ github.job }}-${{ steps.compare.outputs.ending }}
        path: ${{ steps.compare.outputs.out }}
    # A pull request from a fork may not comment. The summary of the run has the same text.
    - name: Comment
      id: comment
      if: ${{ !cancelled() && steps.compare.outputs.out && inputs.comment == 'true' && github.event.pull_request.head.repo.full_name == github.repository }}
      shell: bash
      env:
        GH_TOKEN: ${{ github.token }}
        NUMBER: ${{ github.event.pull_request.number }}
        ARTIFACT_URL: ${{ steps.keep.outputs.artifact-url }}
        COMMENT: ${{ steps.compare.outputs.out }}/comment.md
        MATRIX: ${{ toJSON(matrix) }}
        OLD: ${{ inputs.old }}
        NEW: ${{ inputs.new }}
        SCENARIO: ${{ inputs.scenario }}
        OPTIONS: ${{ inputs.options }}
      run: |
        # Finds the comment of an earlier run of the same scenario. It is a hash, because options may hold secrets.
        sum=$(printf '%s\0' "$GITHUB_WORKFLOW" "$GITHUB_JOB" "$MATRIX" "$OLD" "$NEW" "$SCENARIO" "$OPTIONS" | sha256sum)
        export MARK="<!-- rumormill ${sum:0:8} -->"
        # GitHub rejects a comment of over 65,536 characters.
        if (($(wc -c <"$COMMENT") > 60000)); then
          printf '%s\n\nThe rest is in the summary of the run.\n' "$(head -c 60000 "$COMMENT" | sed '$d')" >"$COMMENT"
        fi
        printf '\n[Results of both versions](%s)\n%s\n' "$ARTIFACT_URL" "$MARK" >>"$COMMENT"
        comments=repos/$GITHUB_REPOSITORY/issues
        earlier=$(gh api --paginate "$comments/$NUMBER/comments" --jq '.[] | select(.user.type == "Bot" and (.body | contains(env.MARK))) | .id' | tail -n 1)
        if [[ -n $earlier ]]; then
          gh api --silent --method PATCH "$comments/comments/$earlier" --field "body=@$COMMENT"
        else
          gh api --silent "$comments/$NUMBER/comments" --field "body=@$COMMENT"
        fi
