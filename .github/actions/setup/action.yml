# The jobs run directly on the runner's virtual machine, because the test cluster's node needs cgroups, mounts and
# iptables. The image ubuntu-24.04 already has cargo, Maven and a Chromium that is not a snap.
name: Set up the runner
description: Provides the toolchains and the test data that .ci/run requires.

inputs:
  python-only:
    description: Whether to skip everything that only .ci/run needs.
    default: "false"

runs:
  using: composite
  steps:
    - name: Remove unused software
      # Images and compiled tools need the disk space, and the runner's Pulumi would hide the pinned one.
      run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet /usr/local/bin/pulumi*
      shell: bash
    - uses: actions/setup-python@5fda3b95a4ea91299a34e894583c3862153e4b97 # v7.0.0
      with:
        python-version: "3.11" # the oldest supported version
    - if: inputs.python-only != 'true'
      uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
      with:
        go-version: "1.26"
        cache: false # the repository's root is not a Go module
    - if: inputs.python-only != 'true'
      uses: actions/setup-node@820762786026740c76f36085b0efc47a31fe5020 # v7.0.0
      with:
        node-version: "20"
    - if: inputs.python-only != 'true'
      uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
      with:
        micromamba-version: 2.9.0-0
        init-shell: none
        generate-run-shell: false
        post-cleanup: none
    - if: inputs.python-only != 'true'
      name: Prepare Ubuntu for .ci/run
      run: |
        # Root reads earlier releases from a repository that belongs to the runner's user.
        sudo git config --system --add safe.directory '*'
        # mmdebstrap verifies the packages of Debian base images.
        sudo apt-get -qq update
        sudo apt-get -qq install --yes debian-archive-keyring
        # The test cluster has its own containerd, and Docker's firewall policy would drop the traffic of pods.
        sudo systemctl stop docker.socket docker.service containerd.service
        sudo iptables --policy FORWARD ACCEPT
        # Services and network policies work only if bridged traffic passes through iptables.
        sudo modprobe br_netfilter
        sudo sysctl --write net.bridge.bridge-nf-call-iptables=1
      shell: bash
    - if: inputs.python-only != 'true'
      run: make test-data
      shell: bash
