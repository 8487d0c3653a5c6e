# A night of your own program on GitHub Actions. Write night.toml with `reprise new plan night`, and copy this file to
# .github/workflows/nightly.yml. The pages are kept as an artifact, the summary is shown with the job, and the job fails
# with the night. See docs/nightly.md#schedule-it.
name: nightly

on:
  schedule:
    - cron: "15 1 * * *"
  workflow_dispatch:
    inputs:
      allow_empty:
        description: Begin with an empty list of bugs if the cache and the artifacts are gone
        type: boolean
        default: false

permissions:
  contents: read
  actions: read  # for the artifact of the last night

concurrency: nightly  # each night needs the memory of the one before

jobs:
  night:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0  # a night bisects the commits since the last one
      - uses: actions/setup-python@v7
        with:
          python-version: "3.12"
      # Entries with a `system` need its program, FUSE and user namespaces, which Ubuntu restricts.
      - name: Allow other systems
        run: |
          sudo apt-get update
          sudo apt-get install -y fuse3 nftables  # and the packages of your systems
          sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      - name: Install Reprise
        run: pip install 'reprise-harness[all] @ git+URL'  # the address of Reprise's repository
      # The known causes and their reproducers. A cache cannot be changed, so each night saves a new one.
      - uses: actions/cache/restore@v6
        id: restore
        with:
          path: store/memory
          key: reprise-memory-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: reprise-memory-
      # A restore that fails only warns. The night would forget its bugs, and its cache would hide the good one.
      # GitHub also evicts caches, so the memory then comes from the last artifact; never from that of a pull request.
      - name: Require the memory
        id: memory
        env:
          RESTORED: ${{ steps.restore.outputs.cache-matched-key }}
          ALLOW_EMPTY: ${{ inputs.allow_empty }}
          GH_TOKEN: ${{ github.token }}
        run: |
          if [ -n "$RESTORED" ]; then
            exit 0
          fi
          rm -rf store/memory  # it may be half unpacked
          runs=$(gh run list --workflow "$GITHUB_WORKFLOW" --branch "$GITHUB_REF_NAME" --limit 50 --json databaseId,event \
            --jq '.[] | select(.event == "schedule" or .event == "workflow_dispatch") | .databaseId')
          for run in $runs; do
            name=$(gh api "repos/$GITHUB_REPOSITORY/actions/runs/$run/artifacts" \
              --jq '.artifacts | map(select((.expired | not) and (.name | startswith("night-")))) | max_by(.id).name // empty')
            if [ -n "$name" ]; then
              gh run download "$run" --name "$name" --dir "$RUNNER_TEMP/last-night"
              tar -xf "$RUNNER_TEMP/last-night/store.tar.gz" store/memory
              printf 'The cache was gone, so the list of bugs comes from the artifact %s.\n\n' "$name" >> "$GITHUB_STEP_SUMMARY"
              exit 0
            fi
          done
          if [ "$GITHUB_RUN_NUMBER.$GITHUB_RUN_ATTEMPT" != 1.1 ] && [ "$ALLOW_EMPTY" != true ]; then
            problem="The list of bugs was not restored, so nothing was tested. Run this job again."
            problem="$problem If cache and artifacts are gone, start the workflow by hand and let it begin with an empty list."
            echo "$problem" >> "$GITHUB_STEP_SUMMARY"
            echo "::error::$problem"
            exit 1
          fi
          mkdir -p store/memory
          printf 'This night begins with an empty list of bugs.\n\n' >> "$GITHUB_STEP_SUMMARY"
      - name: The night
        # The plan's `build` builds your program. A cancelled job signals only the step's own process, hence `exec`.
        run: exec reprise nightly night.toml --store store
        timeout-minutes: 110
        env:
          # To get the summary in a chat, store the webhook's address under this name among the repository's secrets.
          REPRISE_WEBHOOK: ${{ secrets.REPRISE_WEBHOOK }}
      - uses: actions/cache/save@v6
        if: always() && steps.memory.outcome == 'success'  # above all when the night has failed
        with:
          path: store/memory
          key: reprise-memory-${{ github.run_id }}-${{ github.run_attempt }}
      - name: Show the summary
        if: always() && steps.memory.outcome == 'success'
        run: find store -maxdepth 4 -path 'store/nights/*/summary.txt' -exec sed 's/^/    /' {} + >> "$GITHUB_STEP_SUMMARY"
      # An artifact refuses some names, and loses modes, links, hidden files and empty folders. An archive keeps them.
      - name: Pack the store
        if: always() && steps.memory.outcome == 'success'
        run: tar --sparse --ignore-failed-read -czf store.tar.gz store
      - uses: actions/upload-artifact@v7
        if: always() && steps.memory.outcome == 'success'
        with:
          name: night-${{ github.run_number }}-${{ github.run_attempt }}
          path: store.tar.gz
          retention-days: 14
      - name: Check that the memory was saved  # a save that fails only warns, too
        uses: actions/cache/restore@v6
        if: always() && steps.memory.outcome == 'success'
        with:
          path: store/memory
          key: reprise-memory-${{ github.run_id }}-${{ github.run_attempt }}
          lookup-only: true
          fail-on-cache-miss: true
