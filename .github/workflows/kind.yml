name: Install on kind

on:
  schedule:
    - cron: "23 2 * * 1,4" # published images and release files can change without a commit
  workflow_dispatch:

permissions:
  contents: read

jobs:
  kind:
    runs-on: ubuntu-24.04 # needs four CPUs, so a private repository needs a larger runner
    timeout-minutes: 75 # longer than the test's own timeout, which prints the cluster's state
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
        with:
          python-only: "true"
      - uses: helm/kind-action@ef37e7f390d99f746eb8b610417061a60e82a6cc # v1.14.0
        with:
          version: v0.31.0 # the release of the node image in tests/kind/installation.py
          kubectl_version: v1.34.3
          install_only: true # the test creates and deletes its own cluster
          ignore_failed_clean: true
      - uses: pulumi/actions@8e5e406f4007fca908480587cb9893c07090f58d # v7.0.0
        with:
          pulumi-version: 3.274.1
      - run: make test-kind
