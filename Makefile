# make demo and make test install what they need on a fresh Debian machine with Go.

GO      ?= go
NUMBER  := $(shell sed -n 's/^const versionNumber = "\(.*\)"/\1/p' cmd/supervisord/internal/cli/version.go)
COMMIT  := $(shell git describe --always --abbrev=8 --exclude '*' --dirty=.dirty 2>/dev/null)
RELEASE := $(shell git describe --tags --exact-match --match 'v$(NUMBER)' --dirty=+dirty 2>/dev/null)
VERSION ?= $(or $(RELEASE),$(NUMBER)$(addprefix +,$(COMMIT)))
LDFLAGS := -s -w -X main.version=$(VERSION)

# All builds share these settings, and with them the build cache. The binaries are stripped, and
# compiling is an eighth faster without debug information.
export GOFLAGS := $(shell $(GO) env GOFLAGS) -trimpath -gcflags=all=-dwarf=false
export CGO_ENABLED := 0
export GO

HOSTS   := ./test/hosts
FULL    := SUPERVISORD_TEST_TIER=full
# The commit time orders the packages that have the same version number.
DEBVERSION ?= $(NUMBER)+$(shell TZ=UTC git log -1 --format=%cd --date=format-local:%Y%m%d%H%M%S 2>/dev/null || echo 0)

.PHONY: all help build deb deb-path release publish vulncheck demo test test-ci test-release test-full test-hosts test-vm test-databases unit lint lint-ui lint-scripts bench soak chaos sim generate clean

all: build

help: ## List the targets
	@awk -F ':.* ## ' '/^[a-z-]+:.* ## / { printf "%-20s %s\n", $$1, $$2 }' Makefile

build: ## Build bin/supervisord
	CGO_ENABLED=0 $(GO) build -trimpath -ldflags '$(LDFLAGS)' -o bin/supervisord ./cmd/supervisord

# The Debian package, for this machine's architecture.
DEB := dist/supervisord_$(DEBVERSION)_$(shell $(GO) env GOARCH).deb
deb: ## Build the Debian package for this architecture
	GO='$(GO)' PACKAGES=deb ./.ci/release '$(VERSION)' '$(DEBVERSION)' $(shell $(GO) env GOARCH)

deb-path:
	@echo $(CURDIR)/$(DEB)

# Builds the release artifacts: Debian packages, tarballs for Linux and the macOS client,
# SBOMs and checksums. The build is reproducible.
release: ## Build all packages and tarballs into dist
	GO='$(GO)' ./.ci/release '$(VERSION)' '$(DEBVERSION)' amd64 arm64

# Uploads the files of make release as a draft GitHub release of the current tag.
publish: ## Upload dist as a draft release
	@test -n '$(RELEASE)' || { echo 'the current commit lacks the tag v$(NUMBER)' >&2; exit 2; }
	cd dist && gh release create '$(VERSION)' --draft $(if $(findstring -rc.,$(NUMBER)),--prerelease) --verify-tag --generate-notes SHA256SUMS $$(awk '{print $$2}' SHA256SUMS)

# Checks the code against Go's vulnerability database, which needs the network.
vulncheck: ## Check for known vulnerabilities
	report=$$($(GO) run golang.org/x/vuln/cmd/govulncheck@v1.11.0 -format json ./...) && \
		printf '%s' "$$report" | $(GO) run ./test/internal/advisories

# Demonstrates autoscaling under real load, behind nginx.
demo: build ## Watch a backend scale under load
	./.ci/install demo
	./bin/supervisord demo

# The four tiers of tests; see docs/internals/testing.md. make test runs the quick tests of every package, and
# then proves the main job with Docker, nginx, PostgreSQL and Pebble.
test: ## Run the quick tests and the main job
	@./.ci/test test

# The rest of what each change must pass: lint, the race detector, the simulation, the end-to-end
# tests and three hosts.
test-ci: ## Run the rest of what each change must pass
	@./.ci/test ci

# What a release must pass in addition, with fixed seeds. It skips the stages whose passes are still valid.
test-release: ## Run what a release must also pass
	@./.ci/test release

# The nightly search: every stage, with the seeds of the day or of SEED. It takes hours, and can be
# interrupted. PART=2/4 runs the second of four parts.
test-full: ## Run the nightly search
	@./.ci/test $(or $(PART),full)

# The Debian suite for test-hosts and test-vm: bookworm, trixie or sid. With sid,
# test-hosts takes only the engine and nginx from sid and the rest from trixie.
SUITE ?= bookworm

# Three real hosts on this machine, each with its own systemd, engine and nginx, and
# their failures under load. These tests of the full tier depend the most on the platform.
PLATFORM_TESTS := Hosts|Faults|Clocks|Engine|Nginx|Protocols|Install|Shop|Links|Stacks|RequestPath|DrainWaitsForRequestsFromOtherHosts|BalancedNames|SleepAcrossHosts|DeployOverSSH|RestoreAcrossFailover
test-hosts: deb ## Test three hosts of SUITE
	./.ci/install full
	SUPERVISORD_DEB=$(CURDIR)/$(DEB) $(FULL) $(GO) test -tags hosts -v -count=1 -timeout 3h $(HOSTS) -run '^Test($(PLATFORM_TESTS))$$' -hosts.suite=$(SUITE)

# Tests the package from installation to removal in a virtual machine with its own kernel and
# cgroup v2, and the host pool's boot script under cloud-init. Without KVM it takes twenty minutes or more.
test-vm: deb ## Test the package in a virtual machine
	./.ci/install vm
	SUPERVISORD_DEB=$(CURDIR)/$(DEB) $(FULL) $(GO) test -tags hosts -v -count=1 -timeout 6h ./test/vm -vm.suite=$(SUITE)

# Backups of databases that Debian 12 does not have, such as MySQL: downloads about 500 MB.
test-databases: ## Test further database versions
	./.ci/install ci
	./.ci/databases

# The quick tests that need only Go.
unit: ## Run the quick tests that need only Go
	@./.ci/test unit

lint: lint-ui lint-scripts ## Run gofmt, go vet, staticcheck, lint-ui and lint-scripts
	@test -z "$$(gofmt -l .)" || { echo "not gofmt-clean:"; gofmt -l .; exit 1; }
	$(GO) vet -tags hosts ./...
	$(GO) tool staticcheck -tags hosts ./...
	GOOS=darwin GOARCH=arm64 $(GO) build -o /dev/null ./cmd/supervisord

# Type-checks and lints the web UI against the API's OpenAPI document.
lint-ui: ## Type-check and lint the web UI
	./.ci/install lint
	$(GO) run ./.ci/ui | node .ci/ui/lint.js

# Lints the Lua files and shell scripts that .ci/unlinted does not list.
lint-scripts: ## Run luacheck and shellcheck
	./.ci/install lint
	./.ci/lint-scripts

# The simulation, with RUNS seeds of each kind from seed FIRST on. The clusters run on one core, so that
# each seed replays exactly.
RUNS  ?= 1000
FIRST ?= 1
sim: ## Simulate RUNS seeds from FIRST on
	$(GO) run ./test/internal/replay/sim -run TestSim -sim.runs=$(RUNS) -sim.first=$(FIRST) -timeout 24h
	$(GO) test ./internal/data/failover -run TestSim -sim.runs=$(RUNS) -timeout 24h

# Plants one bug at a time, and counts those that the simulation catches.
# MUTANTS selects bugs by a regular expression.
test-mutants: ## Count the planted bugs that the simulation catches
	$(GO) run ./test/internal/mutants -run '$(MUTANTS)'

# Removes one guard at a time, and fails if no quick test notices and no reason is listed.
test-guards: ## Count the removed guards that the quick tests catch
	$(GO) run ./test/internal/mutants -guards -run '$(MUTANTS)'

# Sends long requests and RATE ordinary requests per second for DURATION, while doing
# everything that could interrupt them.
DURATION ?= 2m
RATE     ?= 200
soak: ## Send long requests during scaling and deploys
	./.ci/install ci
	$(FULL) $(GO) test ./test/e2e -run '^TestLongRequestsSurviveScalingAndDeploys$$' -soak.duration=$(DURATION) -soak.rate=$(RATE) -v -count=1 -timeout 24h

# Scales, deploys and kills instances under load.
SCALES  ?= 10
DEPLOYS ?= 6
KILLS   ?= 3
soak-deploys: ## Scale, deploy and kill instances under load
	./.ci/install ci
	$(FULL) $(GO) test ./test/e2e -run '^TestSoak$$' -soak.scales=$(SCALES) -soak.deploys=$(DEPLOYS) -soak.kills=$(KILLS) -v -count=1 -timeout 60m

# Replays request traces through the autoscaler. TRACES is a directory of CSV files with
# the columns timestamp_seconds,requests_per_second.
test-traces: ## Replay the request TRACES through the autoscaler
	@test -d '$(TRACES)' || { echo 'set TRACES to a directory of request traces' >&2; exit 2; }
	SUPERVISORD_TRACES='$(abspath $(TRACES))' $(GO) test ./autoscale ./internal/decide/plan -run '^Test(Pool)?Traces$$' -v -count=1 -timeout 60m

# Compares the compose parser with docker compose's loader on third-party files. FILES is
# a file that lists their absolute paths, one per line.
test-compose-files: ## Compare the parser with docker compose on FILES
	@test -f '$(FILES)' || { echo 'set FILES to a list of compose files' >&2; exit 2; }
	$(GO) test ./internal/project/compose -run '^TestThirdPartyComposeFiles$$' -files='$(abspath $(FILES))' -v -count=1 -timeout 60m

# Injects random faults for DURATION on three real hosts that run a sample shop, and then runs
# STEPS steps of a year's operation. Set SEED to reproduce a run.
STEPS ?= 200
chaos: DURATION = 30m
chaos: ## Inject random faults on three hosts
	./.ci/install ci
	$(FULL) $(GO) test -tags hosts $(HOSTS) -run '^TestFailover$$' -v -count=1 -timeout 2h
	$(FULL) $(GO) test -tags hosts $(HOSTS) -run '^TestChaos$$' -chaos.duration=$(DURATION) $(if $(SEED),-chaos.seed=$(SEED)) -v -count=1 -timeout 24h
	$(FULL) $(GO) test -tags hosts $(HOSTS) -run '^TestYear$$' -year.steps=$(STEPS) $(if $(SEED),-year.seed=$(SEED)) -v -count=1 -timeout 24h

# The benchmarks.
bench: build ## Run the benchmarks
	./.ci/install bench
	$(GO) test -run '^$$' -bench . -benchmem -timeout 60m ./...

# The daemon's CPU and memory usage with 40 containers, at rest and under load.
bench-rest: ## Measure the CPU and memory of the daemon
	./.ci/install ci
	$(GO) test ./test/e2e -run '^$$' -bench '^BenchmarkFortyContainers$$' -benchtime 1x -timeout 30m

# Rewrites everything that is derived from the code. Read the diff before you commit it.
GOLDEN := ./autoscale ./lbconfig ./systemd ./internal/demo ./internal/project/compose ./internal/project/draft \
	./internal/server ./internal/server/notify ./internal/server/statuspage ./internal/state/wording \
	./cmd/supervisord/internal/commands ./cmd/supervisord/internal/kubernetes
generate: ## Regenerate the reference, the man pages, the surface lists and the golden files
	SUPERVISORD_TEST_TIER=unit $(GO) test $(GOLDEN) -count=1 -update
	$(GO) test ./cmd/supervisord/internal/surface -run TestRemovalsHaveUpgradeSteps -count=1 -append
	$(GO) test ./cmd/supervisord/internal/reference -run TestDocsAreUpToDate -count=1 -update

# Takes screenshots of every view of the web UI, and updates those in the README and docs.
SHOTS := dist/screenshots
screenshots: ## Update the screenshots
	./.ci/install screenshots
	$(FULL) $(GO) test ./test/e2e -run '^TestScreenshots$$' -screenshots=$(CURDIR)/$(SHOTS) -count=1 -timeout 30m
	pngquant --force --strip --output docs/images/web-ui.png $(SHOTS)/overview-healthy-1440-light.png
	pngquant --force --strip --output docs/images/web-ui-outage.png $(SHOTS)/overview-outage-1440-dark.png
	pngquant --force --strip --output docs/images/web-ui-scaling.png $(SHOTS)/scaling-healthy-1440-light.png
	pngquant --force --strip --output docs/images/web-ui-logs.png $(SHOTS)/logs-healthy-1440-dark.png

.PHONY: test-mutants test-guards screenshots soak-deploys test-traces test-compose-files bench-rest

clean: ## Remove bin and dist
	rm -rf bin dist
