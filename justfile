# Commands for development, each of a few lines. `just ci` runs everything that a change has to pass, and changes no files.

# Without the cloud SDKs, which take minutes to build. Only the providers `aws`, `azure` and `gce` need them.
small := "--no-default-features"

# List the recipes.
default:
    @just --list

# The simulation has no library to test. Naming it gives the dependencies the features of the whole agent, so that one build of them serves every crate.
[doc("Run the unit tests of the crate in a folder, without the cloud SDKs. For use after every edit: just quick autojoin [FILTER]")]
quick CRATE *ARGS:
    cargo test --lib {{small}} --package {{ if CRATE == "cli" { "quorate" } else { "quorate-" + CRATE } }} --package quorate-simulation {{ARGS}}

# Measure what an edit of one line costs until its unit tests and the debug agent can start: just edits [ROUNDS]
edits ROUNDS="3":
    tests/bench/edits {{ROUNDS}}

# List the changes to the decisions that their unit tests miss; needs `cargo install cargo-mutants`, and edits the files while it runs: just mutants [--file src/autojoin/join/budget.rs]
mutants *ARGS:
    cargo mutants --in-place --package quorate-autojoin --package quorate-backup --exclude testing.rs --exclude 'src/backup/bucket/*' --cargo-arg=--lib --cargo-arg=--package=quorate-simulation --output "${CARGO_TARGET_DIR:-target}" {{ARGS}}

# Check the format, run clippy and run the unit tests, without the cloud SDKs. For use before every commit.
check:
    cargo fmt --all --check
    cargo clippy --workspace --all-targets {{small}} -- -D warnings
    cargo test --workspace --lib {{small}}

# Run every lint, with warnings as errors.
lint:
    cargo clippy --workspace --all-targets -- -D warnings
    cargo clippy --workspace --all-targets {{small}} -- -D warnings

# Run the tests, except the slow ones of `just long`.
test *ARGS:
    cargo test {{ARGS}}

# Run the steps of "Getting started" with real processes, by a script that uses only Consul's commands: just walk 20
walk RUNS="20":
    cargo build --release --bin quorate
    tests/walk.sh "${CARGO_TARGET_DIR:-target}/release/quorate" {{RUNS}}

# Upgrade a cluster of the last release one agent at a time, while a client writes.
upgrade:
    QUORATE_RELEASED="$(tests/released/build)" cargo test {{small}} --test main -- --ignored --nocapture --test-threads=1 released::upgrade

# Test network cuts, in separate network namespaces, and the owners of files; needs root and `ip`.
root:
    cargo test {{small}} --test main -- --ignored root:: --test-threads=1 --nocapture

# Form clusters on networks as people build them; needs root, `ip`, `dnsmasq` and `nft`: just networks [swarm]
networks *NAMES:
    cargo build --bin quorate
    tests/networks/check-networks "${CARGO_TARGET_DIR:-target}/debug/quorate" {{NAMES}}

# Run the tests that wait for ten seconds to several minutes, side by side; `long::churn` needs root, and an hour or QUORATE_CHURN_MINUTES: just long [long::moved]
long FILTER="agents:: long::":
    cargo test {{small}} --test main -- --ignored {{FILTER}} --test-threads=16

# Test the providers against real programs (BIND, moto, Prometheus, a Kubernetes API server), which are first installed into a cache folder.
stand-ins *ARGS:
    .ci/stand-ins {{ARGS}}

# Run the tests of Consul's own API client against this program; needs Go: just api-suite [TestAPI_Lock]
api-suite PATTERN=".":
    cargo build {{small}} --bin quorate
    tests/api-suite.sh "${CARGO_TARGET_DIR:-target}/debug/quorate" '{{PATTERN}}'

# Send the same random requests to Consul and to this program, and print what differs: just compare /usr/bin/consul [--acl] [--seeds 3 4]
compare CONSUL *ARGS:
    cargo build {{small}} --bin quorate
    tests/compare/run "{{CONSUL}}" "${CARGO_TARGET_DIR:-target}/debug/quorate" {{ARGS}}

# Run Vault, Nomad, Patroni, Traefik and Prometheus through restarts, crashes and a rotation; needs root and micromamba: just programs [vault]
programs *NAMES:
    cargo build {{small}} --bin quorate
    .ci/programs "${CARGO_TARGET_DIR:-target}/debug/quorate" {{NAMES}}

# Run consul-template, Prometheus and HAProxy, which have to be on the path, against three servers: without ACLs, then with default deny.
readers:
    cargo build {{small}} --bin quorate
    tests/readers.sh "${CARGO_TARGET_DIR:-target}/debug/quorate"
    tests/readers.sh "${CARGO_TARGET_DIR:-target}/debug/quorate" deny

# Run `nomad setup consul` and a job under default deny. Nomad has to be on the path.
nomad:
    cargo build {{small}} --bin quorate
    tests/nomad.sh "${CARGO_TARGET_DIR:-target}/debug/quorate"

# Test the web page in a real browser: `chromium` on the path, or the one in CHROMIUM: just browser [links]
browser *ARGS:
    cargo test -p quorate-browser -- --test-threads=1 --nocapture {{ARGS}}

# Run gossip between 50 and between 150 agents in simulated time with many seeds, and print the figures of internals/gossip.md.
crowd:
    cargo test --release -p quorate-gossip --lib crowd -- --ignored --nocapture

# Run a simulation; docs/internals/simulation.md has the kinds: just simulate 7, just simulate --wan 7, just simulate --many 200
simulate *ARGS:
    cargo run --release -p quorate-simulation -- {{ARGS}}

# Build the program for distribution: smaller than that of `cargo build --release`.
dist *ARGS:
    cargo build --profile dist --bin quorate {{ARGS}}

# Build a Debian package with that program, into target/debian; needs dpkg-deb.
package *ARGS: (dist ARGS)
    config/debian/build "${CARGO_TARGET_DIR:-target}/dist/quorate" "${CARGO_TARGET_DIR:-target}/debian"

# Build a static program, an archive, a Debian package and checksums into target/releases, and test them; docs/install.md lists the tools.
release *ARGS:
    config/release/build {{ARGS}}

# Build the manual as a book, into target/book/book; needs mdbook.
book:
    config/release/manual "${CARGO_TARGET_DIR:-target}/book"
    mdbook build "${CARGO_TARGET_DIR:-target}/book"

# Run the guides and `setup` on machines with real systemd; needs root and mmdebstrap: just machines [quick]
machines *SCENARIOS:
    cargo build --bin quorate
    tests/machines/run "${CARGO_TARGET_DIR:-target}/debug/quorate" {{SCENARIOS}}

# Boot the OpenTofu modules' machines against stand-ins, update them and lose them; needs root, mmdebstrap and micromamba: just modules [--quick] [aws azure gcp]
modules *ARGS:
    cargo build --bin quorate
    tests/modules/run "${CARGO_TARGET_DIR:-target}/debug/quorate" {{ARGS}}

# Operate the Helm chart on five real kubelets, for most of an hour; needs root, `nft` and micromamba: just kubernetes [drain scale]
kubernetes *STEPS:
    cargo build --profile ci --bin quorate
    tests/kubernetes/run "${CARGO_TARGET_DIR:-target}/ci/quorate" "$(tests/released/build)" {{STEPS}}

# Test the entrypoint without a container engine; needs root and tini.
containers:
    cargo build {{small}} --bin quorate
    tests/containers.sh "${CARGO_TARGET_DIR:-target}/debug/quorate"

# Measure how long forming and recovery take: medians of 20 runs with real processes: just bench 5 --beside PROGRAM
bench *ARGS:
    cargo bench {{small}} --bench agents -- formation {{ARGS}}

# Start 200 clients at once against three servers, with the program for distribution; needs 4 GiB: just herd 3
herd *ARGS:
    cargo bench --profile dist {{small}} --bench agents -- herd {{ARGS}}

# Start 400 and 1,000 clients at once, then play 10,000 on the wire; needs 8 GiB and 20,000 descriptors: just fleet --program PATH
fleet *ARGS:
    cargo bench {{small}} --bench agents -- fleet {{ARGS}} --nice -20

# Measure three servers and 50 clients: joining, failures, recovery, restarts, stops: just life 3 --beside PROGRAM
life *ARGS:
    cargo bench --profile dist {{small}} --bench agents -- life {{ARGS}}

# Measure three servers under load: keys, services, DNS, blocking queries, memory: just load 3 --beside PROGRAM
load *ARGS:
    cargo bench --profile dist {{small}} --bench agents -- load {{ARGS}}

# Measure a secured cluster beside Consul, and an open one beside etcd; needs Go: just etcd -quorate PATH[,PATH] -etcd PATH [-consul PATH] [-only secured]
etcd *ARGS:
    go run -C tests/bench/etcd . {{ARGS}}

# Time every feature through HTTP, DNS and the commands, beside Consul; needs Go: just features -quorate PATH -consul PATH [-seed N] [-only GROUP]
features *ARGS:
    go run -C tests/bench/etcd . -features {{ARGS}}

# Compare the CPU time, wake-ups and memory of idle secured agents, side by side; needs Go: just idle -quorate PATH,PATH [-consul PATH] [-idle 5m]
idle *ARGS:
    go run -C tests/bench/etcd . -idle 2m {{ARGS}}

# Measure large catalogs, thousands of watchers and large snapshots: just scale --size 20000 --only reads --beside PROGRAM
scale *ARGS:
    cargo bench --profile dist {{small}} --bench agents -- scale {{ARGS}}

# Measure the time from the repair of a fault until all agents are ready: just cure 3 --only port
cure *ARGS:
    cargo bench {{small}} --bench agents -- cure {{ARGS}}

# Run the model checker with the larger bounds too: 13 million states, 3 minutes on one core after the build, 4 GB: just model [RUN]
model RUN="large":
    QUORATE_MODEL={{quote(RUN)}} cargo test --release {{small}} --test model -- --include-ignored

# Parse random bytes as config strings (`query`), enrolment requests (`enrolment`) or Consul's records (`consul_snapshot`); needs a nightly toolchain and `cargo install cargo-fuzz`: just fuzz 300
fuzz SECONDS="60" TARGET="query":
    mkdir -p "${CARGO_TARGET_DIR:-target}/fuzz-corpus/{{TARGET}}"
    cargo +nightly fuzz run --fuzz-dir tests/fuzz --sanitizer none {{TARGET}} "${CARGO_TARGET_DIR:-target}/fuzz-corpus/{{TARGET}}" tests/fuzz/corpus/{{TARGET}} -- -max_total_time={{SECONDS}}

# Build the documentation, with warnings as errors.
doc *ARGS:
    RUSTDOCFLAGS="-D warnings" cargo doc --workspace --no-deps {{ARGS}}

# Check licences, banned crates, duplicates, sources and known vulnerabilities (uses the network).
deny:
    cargo deny check

# Reformat, and apply automatic fixes of lints.
fix:
    cargo fmt --all
    cargo clippy --workspace --all-targets --fix --allow-dirty --allow-staged

# Run everything that a change has to pass, or only some steps: just ci [clippy tests]
ci *STEPS:
    .ci/run {{STEPS}}

# Run the suites for Kubernetes, systemd, the modules, real programs and the browser; needs root.
platforms:
    .ci/run --platforms

# Run the platforms and what CI leaves out, for several hours; needs root and an idle machine. `just ci STEP` repeats one step.
before-release:
    .ci/run --before-release
