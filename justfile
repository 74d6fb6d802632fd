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
    cargo mutants --in-place --package quorate-autojoin --exclude testing.rs --cargo-arg=--lib --cargo-arg=--package=quorate-simulation --output "${CARGO_TARGET_DIR:-target}" {{ARGS}}

# Compile everything except the cloud SDKs.
check:
    cargo check --workspace --all-targets {{small}}

# Run every lint, with warnings as errors.
lint:
    cargo clippy --workspace --all-targets -- -D warnings
    cargo clippy --workspace --all-targets {{small}} -- -D warnings

# Show what `just fix` would reformat.
fmt:
    cargo fmt --all --check

# Run the tests, except the slow ones of `just long`.
test *ARGS:
    cargo test {{ARGS}}

# Run the steps of "Getting started" with real processes, by a script that uses only Consul's commands: just walk 20
walk RUNS="20":
    cargo build --release --bin quorate
    tests/walk.sh "${CARGO_TARGET_DIR:-target}/release/quorate" {{RUNS}}

# Upgrade three servers and a client of a release one at a time, while a client writes: just upgrade [c5d092a | 286fcc0e | b9d64a6a | d6308a12 | 9c2223c1 | 624c95ee]
upgrade COMMIT="21413b87":
    QUORATE_RELEASED="$(tests/released/build {{COMMIT}})" cargo test {{small}} --test main -- --ignored --nocapture --test-threads=1 released::upgrade {{ if COMMIT == "286fcc0e" { "released::acl::upgrade" } else if COMMIT =~ "9c2223c1|624c95ee|21413b87" { "--skip before_0_5" } else { "" } }}

# Compare the public items of `quorate` and `quorate-providers` with the lists in tests/released/public-api; `--update` lists the new ones. Needs Python 3.10.
public-api *ARGS:
    tests/released/public-api/check {{small}} {{ARGS}}

# Check that programs written for a released commit compile with the current providers; needs `cargo install cargo-semver-checks`.
semver COMMIT="21413b87":
    cargo semver-checks --package quorate-providers --baseline-rev {{COMMIT}} --release-type minor --only-explicit-features --features conformance

# Test network cuts, in separate network namespaces, and the owners of files; needs root and `ip`.
netns:
    cargo test {{small}} --test main -- --ignored agents::partition by_root --test-threads=1 --nocapture

# Form clusters on networks as people build them; needs root, `ip`, `dnsmasq` and `nft`: just networks [swarm]
networks *NAMES:
    cargo build --bin quorate
    tests/networks/check-networks "${CARGO_TARGET_DIR:-target}/debug/quorate" {{NAMES}}

# Run the tests that wait for ten seconds to several minutes, side by side; `long::churn` needs root, and an hour or QUORATE_CHURN_MINUTES: just long [agents::long::moved]
long FILTER="agents::":
    cargo test {{small}} --test main -- --ignored {{FILTER}} --skip partition:: --skip stand_ins:: --skip by_root --test-threads=16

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

# Run one simulation with random faults, and print it line by line: just simulate 7
simulate SEED:
    cargo run --release -p quorate-simulation -- {{SEED}}

# Run one simulated cold start with a slow join source, and print it line by line: just simulate-cold 7
simulate-cold SEED:
    cargo run --release -p quorate-simulation -- --cold {{SEED}}

# Run one simulated start with failing lookups and a split network, and print it line by line: just simulate-discovery 7
simulate-discovery SEED:
    cargo run --release -p quorate-simulation -- --discovery {{SEED}}

# Run one simulated replacement of a cluster, and print it line by line: just simulate-succession 7
simulate-succession SEED:
    cargo run --release -p quorate-simulation -- --succession {{SEED}}

# Run one simulated cluster whose agents know their cloud, and print it line by line: just simulate-cloud 7
simulate-cloud SEED:
    cargo run --release -p quorate-simulation -- --cloud {{SEED}}

# Lose all servers of one simulated cluster that has backups, and print it line by line: just simulate-disaster 7
simulate-disaster SEED:
    cargo run --release -p quorate-simulation -- --disaster {{SEED}}

# Take simulated servers through a year in a scaling group, and print it line by line: just simulate-rehearsal 7
simulate-rehearsal SEED:
    cargo run --release -p quorate-simulation -- --rehearsal {{SEED}}

# Copy or revert the disks of simulated servers, or let the cloud deny them, and print it line by line: just simulate-fork 2
simulate-fork SEED:
    cargo run --release -p quorate-simulation -- --fork {{SEED}}

# Run a year in a scaling group with and without cloud.enabled, and fail if the setting makes it worse: just simulate-comparison 7
simulate-comparison SEED:
    cargo run --release -p quorate-simulation -- --comparison {{SEED}}

# Count the lookups of a simulated fleet, and replace all its servers; an odd seed names a successor: just simulate-fleet 500 1
simulate-fleet CLIENTS SEED:
    cargo run --release -p quorate-simulation -- --quiet --fleet {{CLIENTS}} {{SEED}}

# Replace the simulated clients of a group with a lasting token, and count the provider's calls: just simulate-churn 500 60 0
simulate-churn CLIENTS MINUTES SEED:
    cargo run --release -p quorate-simulation -- --quiet --churn {{CLIENTS}} {{MINUTES}} {{SEED}}

# Run three simulated datacenters with faults between them, and print it line by line: just simulate-wan 7
simulate-wan SEED:
    cargo run --release -p quorate-simulation -- --wan {{SEED}}

# Measure the idle traffic and a remote read among twenty simulated datacenters: just simulate-datacenters 7
simulate-datacenters SEED:
    cargo run --release -p quorate-simulation -- --quiet --datacenters {{SEED}}

# Run many simulations of all kinds, each in its own process, and print what failed: just simulate-many 2000 [FIRST]
simulate-many N="200" FIRST="0":
    cargo run --release -p quorate-simulation -- --many {{N}} {{FIRST}}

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
    tests/kubernetes/run "${CARGO_TARGET_DIR:-target}/ci/quorate" "$(tests/released/build 21413b87)" {{STEPS}}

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

# Measure large catalogs, thousands of watchers and large snapshots: just scale --size 20000 --only reads --beside PROGRAM
scale *ARGS:
    cargo bench --profile dist {{small}} --bench agents -- scale {{ARGS}}

# Run the tests one at a time, and allow their bounds on wall time no slack. Needs an idle machine, root and Chromium: just timings [recovery::]
timings FILTER="":
    QUORATE_TIMINGS=1 cargo test --workspace --no-fail-fast --test main --test browser -- --include-ignored --test-threads=1 --nocapture {{FILTER}} --skip long:: --skip stand_ins:: --skip released::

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

# Run what CI leaves out, for several hours; needs root and an idle machine. `just ci STEP` repeats one step.
before-release:
    .ci/run --before-release
