# A night on GitHub Actions: copy it to .github/workflows/nightly.yml. The pages are kept as an artifact, the summary is
# shown with the job, and the job fails with the night.
name: nightly

on:
  schedule:
    - cron: "15 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  night:
    runs-on: ubuntu-24.04
    timeout-minutes: 40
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
      - name: The night
        run: ./reprise nightly examples/nightly.toml --store store
      - name: What came of it
        if: always()
        run: |
          night="$(ls -d store/nights/nightly/*/ | tail -n 1)"
          sed 's/^/    /' "${night}summary.txt" >> "$GITHUB_STEP_SUMMARY"
      - uses: actions/upload-artifact@v6
        if: always()
        with:
          name: night
          path: store
          retention-days: 14
