# Your tests with the fixture `chaos`, on GitHub Actions. Copy this file to .github/workflows/chaos.yml.
# Each job tries new seeds, and keeps the reports of a failure. See docs/nightly.md#pytest.
name: chaos

on: [push, pull_request]

permissions:
  contents: read

jobs:
  chaos:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version: "3.12"
      # A system needs its program, FUSE and user namespaces, which Ubuntu restricts.
      - name: Allow other systems
        run: |
          sudo apt-get update
          sudo apt-get install -y fuse3 nftables  # and the packages of your systems
          sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      - name: Install Reprise
        run: pip install pytest 'reprise-harness[systems] @ git+URL'  # the address of Reprise's repository
      - run: pytest --chaos-seed "${{ github.run_id }}"
      # An artifact refuses some names, and loses modes and links. An archive keeps them.
      - run: tar --sparse --ignore-failed-read -czf store.tar.gz store
        if: failure()
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: runs
          path: store.tar.gz
