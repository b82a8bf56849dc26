# Run "make help" for a list of the targets.
GO      ?= go
# A clean checkout of a release's tag and a source archive have the version in the file VERSION. Other builds append the commit.
RELEASE := $(shell cat cmd/stadion/version/VERSION)
ifneq ($(shell test -e .git && git rev-parse HEAD 2>/dev/null),)
COMMIT  := $(shell git describe --always --abbrev=12 --dirty=.dirty --exclude '*')
IS_TAG  := $(filter v$(RELEASE),$(shell git describe --tags --dirty --match 'v$(RELEASE)' 2>/dev/null))
SOURCE_DATE_EPOCH ?= $(shell git log -1 --format=%ct)
endif
VERSION ?= $(RELEASE)$(if $(IS_TAG),,$(COMMIT:%=+%))
LDFLAGS := -s -w -X stadion/cmd/stadion/version.linked=$(VERSION)
# The packages that start goroutines or share memory between them are also tested with the race detector. Of these, the
# tests of SLOW_RACY take too long for every change, so only test-long runs them.
CONCURRENCY := ^[[:space:]]*(go [[:alnum:]_.]+[([]|"sync(/atomic)?"$$)|\.(Go|AfterFunc)\(
CONCURRENT = $(sort $(patsubst %/,./%,$(dir $(shell grep -rlE --include='*.go' --exclude='*_test.go' '$(CONCURRENCY)' \
	cmd core deployments leader marathonapi offers))))
SLOW_RACY := ./cmd/stadion
RACY    ?= $(filter-out $(SLOW_RACY),$(CONCURRENT))
ARGS    ?=

# The binary and the tests use the same compiler options, so that each dependency is compiled only once. "go test"
# skips vet, which would analyze every dependency again, because "make lint" runs it. The compiler writes no debug
# information, because the linker would discard it.
export CGO_ENABLED := 0
export GOFLAGS := $(shell $(GO) env GOFLAGS) -trimpath -vet=off -gcflags=all=-dwarf=false

# A package of black-box tests belongs to test-tools if its package comment has this line, and otherwise to test.
TOOL_TESTS = $(patsubst %/doc.go,stadion/%,$(sort $(shell grep -rlxF --include=doc.go \
	'// These tests need tools other than Go.' compat-tests)))
# The cache of "go test" does not know that these tests depend on the binary, hence -count=1. They mostly wait for
# processes, so more packages run at once than there are cores.
BLACK_BOX  := STADION_BINARY=$(CURDIR)/bin/stadion $(GO) test -C compat-tests -count=1 -p 3 -timeout 30m

.PHONY: help run build docs install test-unit test test-e2e test-long test-race test-docker test-kubernetes test-compat \
	lint bench bench-micro soak soak-processes soak-kubernetes mutation fuzz clean compat compat-kubernetes soak-churn overload \
	overload-budgets release image check-clients vulncheck test-interop gateway-traffic soak-everything \
	compile-race test-tools test-containers test-reproducible test-dependencies test-race-binary test-cover-binary \
	test-race-slow test-setup-long FORCE

run: build ## Start etcd, an emulated Mesos and the server on this machine
	bin/stadion dev $(ARGS)

help: ## List the main targets
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## / { printf "%-12s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

build: ## Build bin/stadion
	$(GO) build -ldflags '$(LDFLAGS)' -o bin/stadion ./cmd/stadion

PREFIX ?= /usr/local
install: build ## Install the binary in PREFIX/bin (default /usr/local/bin)
	install -D -m 755 bin/stadion $(DESTDIR)$(PREFIX)/bin/stadion

# Linux gets the full binary. The other systems get only the client commands.
PLATFORMS ?= linux/amd64 linux/arm64 darwin/amd64 darwin/arm64 windows/amd64
SERVERS   := $(filter linux/%,$(PLATFORMS))
PACKAGE    = SOURCE_DATE_EPOCH=$(SOURCE_DATE_EPOCH) bin/release -version '$(VERSION)' -image '$(IMAGE)'

bin/platforms/%/stadion: FORCE
	GOOS=$(*D) GOARCH=$(*F) $(GO) build -ldflags '$(LDFLAGS)' -o $@ ./cmd/stadion$(if $(filter linux,$(*D)),,/client)

bin/release: FORCE
	$(GO) build -C .ci/release -o $(CURDIR)/$@ .

release: build bin/release $(PLATFORMS:%=bin/platforms/%/stadion) ## Write archives, packages, images and manifests for PLATFORMS to dist/
	rm -rf dist && mkdir dist
	bin/stadion --sbom >'dist/stadion_$(VERSION).cdx.json'
	$(PACKAGE) $(foreach p,$(PLATFORMS),$p=bin/platforms/$p/stadion)

image: $(if $(IMAGE),bin/release $(SERVERS:%=bin/platforms/%/stadion)) ## Push the image to IMAGE and write manifests that name it to dist/
	$(if $(IMAGE),,$(error Set IMAGE, for example: make image IMAGE=registry.example.com/stadion))
	$(PACKAGE) -artifacts push $(foreach p,$(SERVERS),$p=bin/platforms/$p/stadion)

# Checks that the client compiles for macOS and Windows. One architecture of each is enough.
check-clients: bin/platforms/darwin/arm64/stadion bin/platforms/windows/amd64/stadion

docs: ## Regenerate the reference pages of the manual
	$(GO) test ./cmd/stadion -run TestReferencePagesAreCurrent -rewrite

test-unit: ## Run the unit tests of the scheduling logic
	$(GO) test -timeout 30m ./core ./core/calendar ./marathonapi/explain ./core/fair ./leader/machine ./core/state \
		./deployments ./offers ./offers/queue ./marathonapi/definitions

# The unit tests use the same timeout in both targets, so that "go test" reuses their cached results.
test: test-unit build ## Run all tests that need only Go; installs nothing
	$(GO) test -timeout 30m ./...
	$(BLACK_BOX) $$($(GO) list -C compat-tests ./... | grep -vxF $(TOOL_TESTS:%=-e %))

test-e2e: ## Run the tests with clients, a browser, Docker and Kubernetes; needs root and installs packages
	$(MAKE) test-tools
	$(MAKE) test-containers
	$(MAKE) test-race

# Runs the tests that need third-party programs other than Docker and Kubernetes.
test-tools: build
	.ci/setup
	$(GO) test -C .ci/release -count=1 .
	$(BLACK_BOX) $(TOOL_TESTS)
	$(MAKE) test-interop

# The Docker and Kubernetes tests leave the CPU idle half of the time, so the builds for Windows and for the race
# detector run alongside them at the lowest priority. The build for macOS does not fit into that time, so the GitHub
# workflow runs check-clients as a separate job.
test-containers: build
	.ci/setup
	nice -n 19 $(MAKE) bin/platforms/windows/amd64/stadion compile-race & \
		$(MAKE) test-docker test-kubernetes; code=$$?; wait $$! && exit $$code

# .github/workflows/long.yml runs each of these targets in its own job.
LONG ?= test-dependencies test-setup-long test-race-slow test-race-binary test-cover-binary test-reproducible soak soak-releases soak-processes \
	soak-kubernetes soak-churn soak-everything overload overload-budgets gateway-traffic fuzz mutation
test-long: ## Run the soak, overload, fuzz and mutation tests; takes hours
	.ci/setup long
	$(MAKE) $(LONG)

test-setup-long: build
	$(BLACK_BOX) -timeout 2h ./setup -setup.long

# Starts every dependency late, restarts it, and cuts off its responses.
test-dependencies: build
	$(GO) test -C compat-tests -c -o ../bin/dependencies ./dependencies
	STADION_BINARY=$(CURDIR)/bin/stadion KUBERNETES_PARTS=api .ci/kubernetes bin/dependencies -dependencies.long -test.v \
		-test.parallel 8 -test.timeout 30m $(ARGS)

test-race-slow:
	$(MAKE) test-race RACY='$(SLOW_RACY)'

# The next two targets run black-box tests against an instrumented binary. They omit the tests that measure memory or
# time, and those that build their own binary or start it without the environment.
SUITES ?= badinput cli cluster crash e2e gateway jobs launch metrics migration placement rolling scenarios sso stateful zookeeper
INSTRUMENTED = STADION_BINARY=$(CURDIR)/bin/$(1)/stadion $(GO) test -C compat-tests -count=1 -p 1 -timeout 2h -skip TestUsageOfProcess \
	$(SUITES:%=./%) $(ARGS)

# The tests kill most processes and ignore their output, so the race detector writes its reports to files.
test-race-binary:
	rm -rf bin/race
	CGO_ENABLED=1 $(GO) build -race -ldflags '$(LDFLAGS)' -o bin/race/stadion ./cmd/stadion
	GORACE='log_path=$(CURDIR)/bin/race/report atexit_sleep_ms=0' $(call INSTRUMENTED,race); code=$$?; \
		if cat bin/race/report.* 2>/dev/null; then exit 1; fi; exit $$code

# Writes bin/cover/index.html, which shows the code that no black-box test runs.
test-cover-binary:
	rm -rf bin/cover && mkdir -p bin/cover/data
	$(GO) build -cover -covermode=atomic -tags cover -ldflags '$(LDFLAGS)' -o bin/cover/stadion ./cmd/stadion
	GOCOVERDIR=$(CURDIR)/bin/cover/data $(call INSTRUMENTED,cover); code=$$?; \
		$(GO) tool covdata percent -i bin/cover/data && $(GO) tool covdata textfmt -i bin/cover/data -o bin/cover/profile && \
		$(GO) tool cover -html bin/cover/profile -o bin/cover/index.html && exit $$code

# Builds the binary twice, from two directories and with two empty build caches.
test-reproducible:
	$(GO) test -C compat-tests -count=1 -timeout 1h ./release -run TestBuildIsReproducible -release.reproducible

# Tests the gateway with a real dig and Traefik.
test-interop:
	$(GO) test -count=1 ./cmd/stadion/gateway/interop -interop

# With -short, the property-based tests try fewer inputs. "make test" tries all of them without the race detector.
test-race:
	CGO_ENABLED=1 $(GO) test -race -short -timeout 30m $(RACY)

# Compiles the packages of test-race into the build cache, without linking or running the tests.
compile-race:
	CGO_ENABLED=1 $(GO) list -race -test -export $(RACY) >/dev/null

# Tests containers on the emulated Mesos with real images. .ci/docker finds or starts a Docker daemon. The test that kills
# the daemon runs separately.
test-docker: build
	.ci/docker sh -c '$(GO) test -count=1 -run Docker ./offers/minimesos/agent && cd compat-tests && \
		STADION_BINARY=$(CURDIR)/bin/stadion $(GO) test -count=1 -skip TestDockerKills ./containers'
	STADION_BINARY=$(CURDIR)/bin/stadion .ci/docker $(GO) test -C compat-tests -count=1 ./containers \
		-run TestDockerKills -containers.daemon

# Tests pods on a real node in a cluster that .ci/kubernetes starts. The tests mostly wait, so many run in parallel.
test-kubernetes: build
	STADION_BINARY=$(CURDIR)/bin/stadion .ci/kubernetes sh -c '$(GO) test -count=1 -parallel 20 ./offers/kubernetes && \
		cd compat-tests && $(GO) test -count=1 -timeout 30m -skip OnBothEngines ./kubernetes && \
		../.ci/docker $(GO) test -count=1 -run OnBothEngines ./kubernetes'

test-compat: build
	$(BLACK_BOX) ./...

# The clients run against stadion dev and a cluster, or only against MARATHON_URL=http://host:port if it is set.
compat: build ## Print which Marathon clients work; MARATHON_URL selects a running server
	cd compat-tests && $(GO) test -c -o ../bin/compat ./clients
	STADION_BINARY=$(CURDIR)/bin/stadion MARATHON_URL=$(MARATHON_URL) bin/compat -test.run 'TestClients' -test.count 1

# Prints the same table as "make compat", with Kubernetes as the only engine and a real node.
compat-kubernetes: build
	cd compat-tests && $(GO) test -c -o ../bin/compat ./clients
	bin/compat -test.run TestPrograms
	STADION_BINARY=$(CURDIR)/bin/stadion .ci/kubernetes bin/compat -test.run TestClients -test.count 1

# The linter that .ci/setup pins takes precedence over one in the PATH. Each checkout has its own cache, because cached
# findings keep their absolute paths, and the exclusions in .golangci.yml do not match the paths of another checkout.
lint: export GOLANGCI_LINT_CACHE = $(CURDIR)/bin/lint-cache
lint: ## Run golangci-lint on all modules; installs it with micromamba if it is missing
	.ci/setup lint
	@export PATH="$${XDG_CACHE_HOME:-$$HOME/.cache}/stadion/golangci-lint/bin:$$PATH"; code=0; \
	for module in . compat-tests .ci/release; do (cd $$module && golangci-lint run) || code=1; done; exit $$code

vulncheck: ## Check the dependencies for known vulnerabilities; needs access to Go's vulnerability database
	$(GO) run golang.org/x/vuln/cmd/govulncheck@v1.10.0 ./...

# Measures the whole system against its performance targets, at small sizes. BENCH=full selects the full sizes, and
# MEASURES="P1 PG1" selects measurements. Use "make bench-micro" for the Go benchmarks.
bench: build ## Run the benchmarks
	cd compat-tests && mkdir -p ../bin && $(GO) build -o ../bin/bench ./bench
	export STADION_BINARY=$(CURDIR)/bin/stadion; code=0; \
	$(if $(filter-out PK%,$(or $(MEASURES),P)),bin/bench $(MEASURES) || code=1;) \
	$(if $(filter PK1 PK2 PK3 PK4,$(or $(MEASURES),PK1)),KUBERNETES_PARTS=api .ci/kubernetes bin/bench $(MEASURES) || code=1;) \
	$(if $(filter PK5 PK6 PK7,$(or $(MEASURES),PK5)),.ci/kubernetes bin/bench $(MEASURES) || code=1;) exit $$code

bench-micro:
	$(GO) test -run '^$$' -bench . -benchmem ./...

# Runs the simulation with more seeds than CI has time for. Set FIRST, for example to 100000, to start at another seed.
# SEEDS is the number of seeds of the swarm, and WORLD_SEEDS that of each of the other worlds.
SEEDS       ?= 100000
WORLD_SEEDS ?= 10000
FIRST       ?= 1
soak:
	$(GO) test ./leader/simulation -first $(FIRST) -swarm $(SEEDS) -seeds $(WORLD_SEEDS) -timeout 24h -v

# Runs long fault tests with real processes: every crash point in every workload, and a cluster with random faults
# for the duration RAGE.
RAGE ?= 1h
soak-processes: build
	cd compat-tests && STADION_BINARY=$(CURDIR)/bin/stadion $(GO) test ./crash -v -crash.points 0 -crash.kills 400 -timeout 2h
	cd compat-tests && STADION_BINARY=$(CURDIR)/bin/stadion $(GO) test ./jobs -v -jobs.kills 500 -jobs.count 100 -timeout 2h
	cd compat-tests && STADION_BINARY=$(CURDIR)/bin/stadion $(GO) test ./jobs -v -jobs.kills 500 -jobs.count 1000 -timeout 2h \
		-jobs.period 9s -jobs.simulated -jobs.elements 10000
	cd compat-tests && STADION_BINARY=$(CURDIR)/bin/stadion $(GO) test ./cluster -v -cluster.for $(RAGE) -timeout 24h

# Tests disaster recovery on a real Kubernetes: a 10-minute outage of the API server, and restoring Stadion or Kubernetes
# from an old backup. It also tests apps beside native workloads, metrics-server, and a complete move from Mesos under traffic,
# up to the handover to plain Kubernetes, whose command and leader it also kills at each step.
# It compares generated definitions, and those in the absolute path DEFINITIONS, between the engines.
soak-kubernetes: build
	cd compat-tests && $(GO) test -c -o ../bin/soak-kubernetes ./kubernetes
	STADION_BINARY=$(CURDIR)/bin/stadion .ci/kubernetes sh -c 'cd compat-tests/kubernetes && \
		../../bin/soak-kubernetes -test.run Long -test.v -kubernetes.long -kubernetes.definitions "$(DEFINITIONS)" $(ARGS)'

# Injects bugs and checks that the tests detect them, which takes about two hours on one core. ONLY='fence|seq' selects
# mutations by name, and JOBS sets how many run in parallel.
ONLY ?= .
JOBS ?= 1
mutation:
	cd compat-tests && $(GO) run ./mutation -run '$(ONLY)' -j $(JOBS)

# Runs servers under churn for an hour to detect resource leaks. The report is written to bin/soak.svg and bin/soak.txt.
DURATION ?= 1h
APPS     ?= 1000
soak-churn: build
	cd compat-tests && STADION_BINARY=$(CURDIR)/bin/stadion $(GO) test ./soak -run TestChurn -count=1 -v -timeout 0 \
		-soak.duration $(DURATION) -soak.apps $(APPS) -soak.report $(CURDIR)/bin/soak

# Makes random good and bad releases under traffic for DURATION. Set SEED to repeat the actions of an earlier run.
SEED ?= $(shell date +%s)
soak-releases: build
	$(BLACK_BOX) ./availability -v -timeout 0 -availability.for $(DURATION) -availability.seed $(SEED)

# Runs 300 apps and 50 jobs on both engines with all features enabled, while leaders are killed and agents are lost. The
# report is written to bin/everything.svg and bin/everything.txt.
soak-everything: build
	cd compat-tests && $(GO) test -c -o ../bin/soak-everything ./soak
	STADION_BINARY=$(CURDIR)/bin/stadion .ci/kubernetes bin/soak-everything -test.run TestEverything -test.v -soak.everything \
		-soak.duration 15m -soak.apps 300 -soak.pace 4s -soak.report $(CURDIR)/bin/everything $(ARGS)

# Runs the overload tests at full size: 5,000 offers per second for a minute, and 200,000 status updates at once.
overload: build
	cd compat-tests && STADION_BINARY=$(CURDIR)/bin/stadion $(GO) test ./overload -count=1 -v -timeout 1h -test.parallel 1 \
		-overload.offers 300000 -overload.agents 500 -overload.updates 200000

# A restricted user sends the largest accepted requests for two minutes to a leader with 1 GiB of memory and a 256 MiB etcd.
overload-budgets: build
	cd compat-tests && STADION_BINARY=$(CURDIR)/bin/stadion $(GO) test ./overload -count=1 -v -run TestLargestRequests \
		-overload.duration 2m

# Runs the gateway's traffic tests at the sizes of its specification. Set ZDD to the absolute path of marathon-lb's zdd.py
# to run the blue/green deployment with that script.
gateway-traffic: build
	cd compat-tests && STADION_BINARY=$(CURDIR)/bin/stadion $(GO) test ./gateway -count=1 -v -timeout 30m -test.parallel 1 \
		-gateway.full -gateway.zdd '$(ZDD)'

# Runs each fuzz target with random inputs for FUZZTIME. "make test" runs only the seed inputs, so that its result depends
# on the commit alone. Add each failing input to the seeds when you fix it.
FUZZTIME ?= 10m
FUZZERS  := $(addprefix marathonapi/definitions/,FuzzApp FuzzUpdate FuzzGroup FuzzPod) offers/mesos/FuzzDecode \
	offers/minimesos/FuzzFastHeader cmd/stadion/gateway/nameserver/FuzzPacket marathonapi/routing/FuzzLabels
fuzz:
	@for f in $(FUZZERS); do $(GO) test "./$${f%/*}" -run '^$$' -fuzz "^$${f##*/}\$$" -fuzztime $(FUZZTIME) || exit 1; done

clean:
	rm -rf bin dist
