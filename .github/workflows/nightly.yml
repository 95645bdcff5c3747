name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  tests:
    name: Load harnesses, console workflows, generated clients and deployment files
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: "26"
          cache: npm
      - run: sudo apt-get update -qq && sudo apt-get install -y -qq wrk buildah containernetworking-plugins prometheus postgresql pgbouncer redis-server python3-venv
      # The runner already has containerd, runc and iptables.
      - name: Install the tools of test/deploy
        run: |
          "$CONDA/bin/conda" create -q -y -p "$RUNNER_TEMP/tools" --override-channels -c conda-forge \
            kubernetes-helm kubernetes-client kubernetes-server=1.34 kubernetes-node=1.34 etcd coredns
          mkdir "$RUNNER_TEMP/bin"
          ln -s "$RUNNER_TEMP"/tools/bin/{helm,kubectl,kubelet,kube-{apiserver,controller-manager,scheduler,proxy},etcd,coredns} "$RUNNER_TEMP/bin"
          echo "$RUNNER_TEMP/bin" >> "$GITHUB_PATH"
          sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      - run: npm ci --no-audit --no-fund
      - run: MILLRACE_FULL_SIZE=1 npm run test:nightly
      - name: Run the contract test against MinIO and SeaweedFS
        run: |
          "$CONDA/bin/conda" create -q -y -p "$RUNNER_TEMP/stores" --override-channels -c conda-forge minio-server seaweedfs
          MILLRACE_MINIO="$RUNNER_TEMP/stores/bin/minio" MILLRACE_SEAWEEDFS="$RUNNER_TEMP/stores/bin/weed" \
            npx vitest run test/interop/object-stores
      - name: Run the soak test, which needs root
        run: sudo env "PATH=$PATH" npx vitest run soak.nightly
      - name: Run the chart on Kubernetes, which needs root
        run: sudo env "PATH=$PATH" MILLRACE_REQUIRE_CLIENTS=1 npx vitest run deploy/kubernetes.nightly

  systemd:
    name: The production page under systemd and Compose
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: "24"
          cache: npm
      - run: sudo apt-get update -qq && sudo apt-get install -y -qq debootstrap debian-archive-keyring
      - run: npm ci --no-audit --no-fund
      - run: sudo env "PATH=$PATH" MILLRACE_REQUIRE_CLIENTS=1 npx vitest run test/deploy/systemd

  release:
    name: Release artifacts
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: "26"
          cache: npm
      - run: npm ci --no-audit --no-fund
      - run: npm run release
      - run: npm run release:check

  full-size:
    name: The tests of CI with all seeds and variants
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      image: node:26-bookworm
      options: --init --privileged
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: MILLRACE_FULL_SIZE=1 .ci/run --full
      - name: Test the clients that .ci/run has installed on clusters
        run: MILLRACE_FULL_SIZE=1 MILLRACE_REQUIRE_CLIENTS=1 npx vitest run --project 'nightly-*'

  mutants:
    name: Mutants of ${{ matrix.harness }}
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        harness:
          - cluster
          - lifecycle
          - raft --runs 12000
          - raft --model heartbeats
          - raft --model elections
          - raft --model disk --runs 1
          - storage
          - effects
          - webhooks
          - sessions
          - owners
          - crash --workload jobs --runs 3
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: "26"
          cache: npm
      - run: npm ci --no-audit --no-fund
      - run: npm run -s harness -- ${{ matrix.harness }} --mutants

  simulate:
    name: ${{ matrix.harness }}
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        harness:
          - cluster --runs 500
          - cluster --tiered --runs 300
          - lifecycle --runs 1000
          - raft --runs 50000
          - raft --model fuzzed --runs 10000
          - raft --model heartbeats --runs 3000
          - raft --model elections --runs 1000
          - raft --model disk --runs 400
          - storage --runs 20
          - effects --runs 20000
          - webhooks --runs 5000
          - links --runs 200
          - schedules
          - sessions --runs 1000
          - fuzz --minutes 20 --untimed
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: "26"
          cache: npm
      - run: npm ci --no-audit --no-fund
      - name: Run with fresh seeds
        env:
          HARNESS: ${{ matrix.harness }}
        # Each workflow run has its own range of 100,000 seeds. A re-run repeats the same range.
        run: |
          read -ra args <<< "$HARNESS --seed $((10000000 + GITHUB_RUN_NUMBER * 100000))"
          echo "To reproduce on $GITHUB_SHA: npm run harness -- ${args[*]}" | tee -a "$GITHUB_STEP_SUMMARY"
          npm run -s harness -- "${args[@]}"
