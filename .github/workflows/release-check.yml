name: Release check

on:
  schedule:
    - cron: "23 2 * * 1,4" # twice a week, because GitHub deletes a cache that is unused for seven days
  workflow_dispatch:

permissions:
  contents: read

jobs:
  check:
    name: ${{ matrix.run }}
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        run: [extended, pulumi, node, knative, production, alerts]
    env:
      RUN: ${{ matrix.run }}
      TOOL_FOLDERS: |
        ~/.cache/pulumi-cli
        ~/.cache/kube-testcluster
        ~/.cache/knative-test
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          fetch-depth: 0 # compatibility tests read earlier releases
          persist-credentials: false
      - uses: ./.github/actions/setup
      - name: Restore the tools
        id: restore
        uses: actions/cache/restore@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          path: ${{ env.TOOL_FOLDERS }}
          # There is no fallback to other hashes, because some programs have no version in their file name.
          key: tools-${{ matrix.run }}-${{ hashFiles('tests/support/release_tools.py', 'tests/infrastructure/*.py', 'tests/knative*/*.py', 'tests/alerts/*.py', '!**/test_*.py') }}
      - name: Compile the tools
        id: compile
        # The runner's own timeout cannot stop root's processes.
        run: .github/as-root timeout 100m make release-tools RUN="$RUN"
      # This precedes the tests, which put the cluster's state and credentials into the same folders.
      - name: Save the tools
        if: ${{ !cancelled() && steps.compile.outcome != 'skipped' && steps.restore.outputs.cache-hit != 'true' }}
        uses: actions/cache/save@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          path: ${{ env.TOOL_FOLDERS }}
          # Caches are immutable, so an incomplete one gets a suffix. The next run finds it by prefix, and resumes.
          key: ${{ steps.restore.outputs.cache-primary-key }}${{ steps.compile.outcome != 'success' && format('-{0}-{1}', github.run_id, github.run_attempt) || '' }}
      - run: .github/as-root .ci/run "$RUN"
        timeout-minutes: 60
