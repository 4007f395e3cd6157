# Each target runs a script in scripts, tests/bin or tests/checks. The comment at the top of the script describes it.
.PHONY: help run stop images dist up down test test-all test-long torture torture-engine torture-operator torture-server torture-fuzz torture-zoo torture-alerts scale verify fix bench-engine bench-server bench-replication bench-shards bench-queue bench-archive bench-fields bench-pools bench-scrub bench-recovery bench-sizing soak bench-metrics bench-client dashboards screenshot
# The scripts name this command in their advice.
export TYPED_COMMAND = $(strip make $(MAKECMDGOALS) $(MAKEOVERRIDES))
help: ## lists the targets
	@grep -E '^[a-z-]+:.*##' $(MAKEFILE_LIST) | sed 's/:.*##/ --/'
run: ## builds and starts a store on this machine, without Kubernetes and without root; MEMBERS=3 starts three members with an archive
	@scripts/run
stop: ## stops everything that `run` started, and keeps the data
	@scripts/run stop
images: ## builds unoptimized images for trying the store in your own cluster
	@scripts/images quick
dist: ## writes the optimized packages, images, charts and manifests into dist/; optional: REGISTRY, DOWNLOAD_URL, SOURCE_URL, PGO=1
	@scripts/dist
up: ## starts a local Kubernetes cluster with a KvsStore; MONITORING=1 also starts Prometheus
	@MONITORING=$(MONITORING) scripts/up
down: ## deletes everything that `up` created, and the remains of an interrupted `test-all`
	@scripts/down
test: ## runs the tests that need only Rust and a C++ compiler, and no root
	@tests/bin/test
test-all: ## adds lints, Redis clients, S3, Prometheus and Kubernetes; needs Debian, root, Go, Python, Node.js and micromamba
	@scripts/tools test
	@tests/bin/test
	@tests/bin/test-with-tools
test-long: ## runs the long suites; SUITE=name runs one of them; needs the same as test-all, on Debian 12 for x86-64
	@tests/bin/test-long $(SUITE)
torture: torture-engine torture-server torture-alerts torture-operator ## runs the stress tests of the engine, server, alerts and operator
torture-engine: ## runs the long versions of the engine's safety tests
	@tests/bin/torture-engine
torture-operator: ## tests the operator on Kubernetes with kills, API server faults and conflicting changes
	@tests/bin/torture-operator
torture-server: ## tests the server with thousands of misbehaving clients
	@tests/bin/torture-server
torture-fuzz: ## fuzzes the file formats for 30 minutes and the protocol for 10
	@scripts/tools torture && KVS_TORTURE=full tests/bin/fuzz
torture-zoo: ## runs the mutation tests: each injected bug must make its test fail
	@tests/bin/zoo all
scale: ## measures the latency and memory of one operator with a thousand stores
	@tests/bin/scale
torture-alerts: ## injects faults into real servers and checks that Prometheus raises the expected alerts
	@tests/bin/torture-alerts
verify: ## checks formatting, lints, docs, dependency rules and generated files; changes no files
	@tests/checks/verify
fix: ## fixes formatting and simple lints, and updates generated files
	@scripts/fix
bench-engine: ## compares the engine with sled, fjall, redb, heed and RocksDB; pass flags as FLAGS="--quick"
	@scripts/bench-engine $(FLAGS)
bench-server: ## compares the server with Redis, Valkey and Kvrocks; pass flags as FLAGS="--quick"
	@scripts/bench-server $(FLAGS)
bench-replication: ## compares a store of three members with three etcd servers
	@scripts/bench-replication
bench-shards: ## compares 1, 2 and 4 shards with Valkey Cluster on emulated machines; needs root; pass flags as FLAGS="--only moves"
	@scripts/bench-shards $(FLAGS)
bench-queue: ## counts the jobs that Sidekiq, Celery, BullMQ and RQ lose under faults, on three members and on Valkey; needs root; optional: JOBS
	@scripts/bench-queue $(JOBS)
soak: ## runs four queue libraries through dead workers and leaders, full volumes, a cache and backups, for up to 30 minutes; needs root
	@scripts/soak $(DAYS)
bench-archive: ## measures what an archive costs, and how fast its log is replayed and searched
	@scripts/bench-archive
bench-fields: ## measures what other clients notice while a million fields of a hash expire, beside Valkey
	@scripts/bench-fields
bench-pools: ## compares the thread pools with two threads, alone and beside a slow script
	@scripts/bench-pools
bench-scrub: ## measures the p99 of reads during the scrub and after it; needs root
	@scripts/bench-scrub
bench-recovery: ## times a restart, a rebuilt member and restores of a store that exceeds its memory; needs root
	@scripts/bench-recovery
bench-sizing: ## measures the CPU time, memory, disk space and restore of the manual's example of sizing; needs root
	@scripts/bench-sizing
bench-metrics: ## measures the throughput with and without scrapes, and the duration of a scrape
	@scripts/bench-metrics $(FLAGS)
bench-client: ## measures how fast the client starts and imports
	@scripts/bench-client
dashboards: ## regenerates the pictures of the dashboards
	@scripts/dashboards
screenshot: ## takes the picture of the status page for the manual
	@scripts/screenshot
