# A guard for pull requests on GitHub Actions. It needs the nights of github-nightly.yml on your default branch. Copy this
# file to .github/workflows/guard.yml. The job fails for a bug that the base branch does not have, and its summary names
# the hunk. See docs/nightly.md#guard-a-pull-request.
name: guard

# This job runs the code of the pull request. It gets no secret and may write nothing, so that is safe for forks too.
# Never change this to pull_request_target.
on: pull_request

permissions:
  contents: read

concurrency:
  group: guard-${{ github.ref }}
  cancel-in-progress: true

jobs:
  guard:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0  # a failure is tested on the base too
          persist-credentials: false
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
        run: pip install 'reprise-harness[all] @ git+URL'  # the same address and release as in the nights
      # The newest memory of the nights. No step saves it.
      - uses: actions/cache/restore@v6
        with:
          path: store/memory
          key: reprise-memory-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: reprise-memory-
          fail-on-cache-miss: true  # run the nightly workflow first
      - name: The guard
        # A cancelled job signals only the step's own process, hence `exec`.
        run: exec reprise guard night.toml --base "origin/$BASE" --store store
        timeout-minutes: 40
        env:
          BASE: ${{ github.base_ref }}
      - name: Show the summary
        id: summary
        if: always()
        run: cat store/guards/*/*/summary.md >> "$GITHUB_STEP_SUMMARY"
      # An artifact refuses some names, and loses modes, links, hidden files and empty folders. An archive keeps them.
      - name: Pack the runs
        if: always() && steps.summary.outcome == 'success'
        run: tar --sparse --ignore-failed-read -czf guard.tar.gz store/guards
      - uses: actions/upload-artifact@v7
        if: always() && steps.summary.outcome == 'success'
        with:
          name: guard-${{ github.run_number }}-${{ github.run_attempt }}
          path: guard.tar.gz
          retention-days: 7
