# Run "make help" for a list of the targets.
GO      ?= go
VERSION ?= $(shell git describe --always --dirty 2>/dev/null || echo dev)
LDFLAGS := -s -w -X main.buildVersion=$(VERSION)
# Packages with goroutines run under the race detector as well.
RACY    := ./core/loop/... ./core/store/... ./core/probe/... ./leader/... ./marathonapi ./marathonapi/auth/... ./marathonapi/chronos ./marathonapi/client ./marathonapi/events ./marathonapi/metrics/... ./offers/kubernetes ./offers/mesos/... ./offers/minimesos/...
ARGS    ?=

# The binary and the tests use the same compiler options, so that each dependency is compiled only once.
export CGO_ENABLED := 0
export GOFLAGS := $(shell $(GO) env GOFLAGS) -trimpath

# These black-box tests need tools other than Go, so they belong to test-e2e.
NEED_TOOLS := browser cli clients e2e jobs metrics migration proxies recorded/behavior recorded/takeover recorded/versions stateful upgrade zookeeper
# The cache of "go test" does not know that these tests depend on the binary, hence -count=1. They mostly wait for
# processes, so more packages run at once than there are cores.
BLACK_BOX  := STADION_BINARY=$(CURDIR)/bin/stadion $(GO) test -C compat-tests -count=1 -p 3 -timeout 30m

.PHONY: help run build install test-unit test test-e2e test-long test-race test-docker test-kubernetes test-fuzz test-compat \
	lint bench bench-micro soak soak-processes soak-kubernetes mutation fuzz clean compat compat-kubernetes soak-churn overload \
	overload-budgets

run: build ## Start etcd, an emulated Mesos and the server on this machine
	bin/stadion dev $(ARGS)

help: ## List the main targets
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## / { printf "%-12s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

build: ## Build bin/stadion
	$(GO) build -ldflags '$(LDFLAGS)' -o bin/stadion ./cmd/stadion

PREFIX ?= /usr/local
install: build ## Install the binary in PREFIX/bin (default /usr/local/bin)
	install -D -m 755 bin/stadion $(DESTDIR)$(PREFIX)/bin/stadion

test-unit: ## Run the unit tests of the scheduling logic
	$(GO) test ./core ./core/calendar ./core/explain ./core/fair ./core/machine ./core/state ./deployments ./offers \
		./offers/queue ./marathonapi/definitions

test: test-unit build ## Run all tests that need only Go; installs nothing
	$(GO) test -timeout 30m ./...
	$(MAKE) test-fuzz
	$(BLACK_BOX) $$($(GO) list -C compat-tests ./... | grep -vxF $(NEED_TOOLS:%=-e stadion/compat-tests/%))

test-e2e: build ## Run the tests with clients, a browser, Docker and Kubernetes; needs root and installs packages
	.ci/setup
	$(BLACK_BOX) $(NEED_TOOLS:%=./%)
	$(MAKE) test-race test-docker test-kubernetes

test-long: ## Run the soak, overload and mutation tests; takes hours
	.ci/setup
	$(MAKE) soak soak-processes soak-kubernetes soak-churn overload overload-budgets mutation

test-race:
	CGO_ENABLED=1 $(GO) test -race -timeout 30m $(RACY)

# Containers of the emulated Mesos, with real images; .ci/docker finds or starts a daemon. The test that kills the daemon
# has one of its own.
test-docker: build
	.ci/docker sh -c '$(GO) test -count=1 -run Docker ./offers/minimesos/agent && cd compat-tests && \
		STADION_BINARY=$(CURDIR)/bin/stadion $(GO) test -count=1 -skip TestDockerKills ./containers'
	STADION_BINARY=$(CURDIR)/bin/stadion .ci/docker $(GO) test -C compat-tests -count=1 ./containers \
		-run TestDockerKills -containers.daemon

# Pods on a real node; .ci/kubernetes starts a cluster. They wait more than they compute, so many run at once.
test-kubernetes: build
	STADION_BINARY=$(CURDIR)/bin/stadion .ci/kubernetes sh -c '$(GO) test -count=1 -parallel 20 ./offers/kubernetes && \
		cd compat-tests && $(GO) test -count=1 -skip OnBothEngines ./kubernetes && \
		../.ci/docker $(GO) test -count=1 -run OnBothEngines ./kubernetes'

# A short run of every fuzz target; make fuzz runs them for long. Counted, because a run that is ended by the clock may
# fail with "context deadline exceeded".
FUZZERS := FuzzApp FuzzUpdate FuzzGroup FuzzPod
test-fuzz:
	@for f in $(FUZZERS); do $(GO) test ./marathonapi/definitions -run '^$$' -fuzz "^$$f\$$" -fuzztime 5000x -fuzzminimizetime 100x || exit 1; done

test-compat: build
	$(BLACK_BOX) ./...

# What clients of Marathon find, as a table: against stadion dev and a cluster, or against MARATHON_URL=http://host:port alone.
compat: build ## Print which Marathon clients work; MARATHON_URL selects a running server
	cd compat-tests && $(GO) test -c -o ../bin/compat ./clients
	STADION_BINARY=$(CURDIR)/bin/stadion MARATHON_URL=$(MARATHON_URL) bin/compat -test.run 'TestClients' -test.count 1

# The same table with Kubernetes as the only engine, on a real node.
compat-kubernetes: build
	cd compat-tests && $(GO) test -c -o ../bin/compat ./clients
	bin/compat -test.run TestPrograms
	STADION_BINARY=$(CURDIR)/bin/stadion .ci/kubernetes bin/compat -test.run TestClients -test.count 1

lint: ## Run gofmt, go vet and staticcheck
	@bad=$$(gofmt -l $$(git ls-files '*.go')); if [ -n "$$bad" ]; then echo "not gofmt-ed:"; echo "$$bad"; exit 1; fi
	@awk '{ code = $$0; gsub(/"([^"\\]|\\.)*"/, "", code); gsub(/\t/, "    ", code); sub(/ *\/\/.*/, "", code) } \
		length(code) > 120 && code !~ /`/ { print FILENAME ":" FNR ": wider than 120 columns"; bad = 1 } END { exit bad }' \
		$$(git ls-files '*.go' | grep -v 'doc\.go$$')
	@if git grep -nwiE 'kins?|loners?|auction|bidder|market|brake|ghost|reign|outlast|seat|farewell|breath' -- '*.go'; then \
		echo 'use the words of the glossary in core/design.md'; exit 1; fi
	$(GO) vet ./...
	$(GO) tool staticcheck ./...
	cd compat-tests && $(GO) vet ./...

# The whole against its bars, on small sizes; BENCH=full for the real ones, MEASURES="P1 G1" for a few. Go's own benchmarks: bench-micro.
bench: build ## Run the benchmarks
	cd compat-tests && mkdir -p ../bin && $(GO) build -o ../bin/bench ./bench
	export STADION_BINARY=$(CURDIR)/bin/stadion; code=0; \
	$(if $(filter-out K%,$(or $(MEASURES),P)),bin/bench $(MEASURES) || code=1;) \
	$(if $(filter K%,$(or $(MEASURES),K)),KUBERNETES_PARTS=api .ci/kubernetes bin/bench $(MEASURES) || code=1;) exit $$code

bench-micro:
	$(GO) test -run '^$$' -bench . -benchmem ./...

# More seeds of the simulation than CI has time for; FIRST=100000 takes others than last night's.
SEEDS ?= 20000
FIRST ?= 1
soak:
	$(GO) test ./core/simulation -run TestWorlds -first $(FIRST) -seeds $(SEEDS) -timeout 24h -v

# Faults on real processes for long: every place to die in every workload, and a cluster in which everything fails.
RAGE ?= 1h
soak-processes: build
	cd compat-tests && STADION_BINARY=$(CURDIR)/bin/stadion $(GO) test ./crash -v -crash.points 0 -crash.kills 400 -timeout 2h
	cd compat-tests && STADION_BINARY=$(CURDIR)/bin/stadion $(GO) test ./jobs -v -jobs.kills 500 -jobs.count 100 -timeout 2h
	cd compat-tests && STADION_BINARY=$(CURDIR)/bin/stadion $(GO) test ./jobs -v -jobs.kills 500 -jobs.count 1000 -timeout 2h \
		-jobs.period 9s -jobs.simulated -jobs.elements 10000
	cd compat-tests && STADION_BINARY=$(CURDIR)/bin/stadion $(GO) test ./cluster -v -cluster.for $(RAGE) -timeout 24h

# Disasters on a real Kubernetes: its API server away for 10 min, either side restored from an old backup; and the manifest.
soak-kubernetes: build
	cd compat-tests && $(GO) test -c -o ../bin/soak-kubernetes ./kubernetes
	STADION_BINARY=$(CURDIR)/bin/stadion .ci/kubernetes sh -c 'cd compat-tests/kubernetes && \
		../../bin/soak-kubernetes -test.run Long -test.v -kubernetes.long $(ARGS)'

# Mistakes made on purpose: do the tests notice? ONLY='fence|seq' for those whose name matches, JOBS at a time. It takes two hours of one core.
ONLY ?= .
JOBS ?= 1
mutation:
	cd compat-tests && $(GO) run ./mutation -run '$(ONLY)' -j $(JOBS)

# Servers under churn for an hour, and whether anything grows: a report in bin/soak.svg and bin/soak.txt.
DURATION ?= 1h
APPS     ?= 1000
soak-churn: build
	cd compat-tests && STADION_BINARY=$(CURDIR)/bin/stadion $(GO) test ./soak -run TestChurn -count=1 -v -timeout 0 \
		-soak.duration $(DURATION) -soak.apps $(APPS) -soak.report $(CURDIR)/bin/soak

# A master at its worst, in full size: 5,000 offers a second for a minute, 200,000 updates at once.
overload: build
	cd compat-tests && STADION_BINARY=$(CURDIR)/bin/stadion $(GO) test ./overload -count=1 -v -timeout 1h -test.parallel 1 \
		-overload.offers 300000 -overload.agents 500 -overload.updates 200000

# A restricted user sends the largest accepted requests for two minutes to a leader with 1 GiB of memory and a 256 MiB etcd.
overload-budgets: build
	cd compat-tests && STADION_BINARY=$(CURDIR)/bin/stadion $(GO) test ./overload -count=1 -v -run TestLargestRequests \
		-overload.duration 2m

FUZZTIME ?= 10m
fuzz:
	@for f in $(FUZZERS); do $(GO) test ./marathonapi/definitions -run '^$$' -fuzz "^$$f\$$" -fuzztime $(FUZZTIME) || exit 1; done

clean:
	rm -rf bin
