name: Gate

on:
  push:
    branches: [main] # other branches run as pull requests
  pull_request:

permissions:
  contents: read

concurrency:
  group: gate-${{ github.event.pull_request.number || github.sha }}
  cancel-in-progress: true

jobs:
  gate:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          fetch-depth: 0 # compatibility tests read earlier releases
          persist-credentials: false
      - uses: ./.github/actions/setup
      - run: .github/as-root .ci/run
