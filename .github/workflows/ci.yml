name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:
    inputs:
      long:
        description: Also run make test-long
        type: boolean

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.long && 240 || 90 }}

    # The tests install Debian's packages: Ubuntu has no Vagrant, and its Chromium is a snap.
    # The volumes are there because overlayfs can't be stacked on the container's own.
    container:
      image: debian:12
      options: --privileged --cgroupns=host --init
      volumes:
        - /dev:/dev
        - /tmp
        - /var/tmp
        - /var/lib/lattice

    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git make libatomic1 # for Node.js
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the upgrade tests build an older version
          persist-credentials: false
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      - run: git config --global --add safe.directory "$PWD"
      - run: .ci/run

      # Without micromamba, the tests with MinIO and Gitea are skipped, which CI=true would count as a failure.
      - if: inputs.long
        run: CI=false make test-long
