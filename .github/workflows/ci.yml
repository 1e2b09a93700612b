name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container:
      image: swift:6.3-bookworm
      # Tests make network namespaces, mounts and small disks, and need their orphans reaped.
      options: --privileged --init
    steps:
      - name: Install make
        run: apt-get update && apt-get install --yes --no-install-recommends make
      - uses: actions/checkout@v4
      - name: Lint and test
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          .ci/run
      - name: Keep the logs
        if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs
          path: |
            .build/logs
            !.build/logs/*/kintsugi
          include-hidden-files: true
