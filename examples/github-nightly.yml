# A night of your own program on GitHub Actions. Write night.toml with `reprise new plan night`, and copy this file to
# .github/workflows/nightly.yml. The pages are kept as an artifact, the summary is shown with the job, and the job fails
# with the night.
name: nightly

on:
  schedule:
    - cron: "15 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency: nightly  # each night needs the memory of the one before

jobs:
  night:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-python@v6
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
        with:
          path: store/memory
          key: reprise-memory-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: reprise-memory-
      - name: The night
        run: reprise nightly night.toml --store store  # the plan's `build` builds your program
        timeout-minutes: 110
      - uses: actions/cache/save@v6
        if: always()  # above all when the night has failed
        with:
          path: store/memory
          key: reprise-memory-${{ github.run_id }}-${{ github.run_attempt }}
      - name: What came of it
        if: always()
        run: |
          night="$(ls -d store/nights/night/*/ | tail -n 1)"
          sed 's/^/    /' "${night}summary.txt" >> "$GITHUB_STEP_SUMMARY"
      - uses: actions/upload-artifact@v6
        if: always()
        with:
          name: night
          path: store
          retention-days: 14
