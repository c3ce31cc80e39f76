package main

import (
	"context"
	"crypto/sha256"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	module        = "github.com/supervisord/supervisord"
	switchPackage = "internal/mutantswitch"
	// These are the numbers of seeds, which are about as many as the gate and make test-release play together.
	collisions, scenarios, runs = 1000, 200, 25
)

//go:embed testdata/switch.go
var switchSource []byte

// A binary is the compiled tests of a package, with all mutants.
type binary struct{ path, dir, hash string }

// A unit is a test, or a part of the simulation, that runs as one process.
type unit struct {
	binary
	name string
	args []string
	// env overrides the variables that suit the simulation.
	env []string
	record
}

// A record is the result of a unit with no active mutant.
type record struct {
	// Infected lists the positions of the mutants that would have changed a value. No other mutant
	// can change the unit's result.
	Infected []int
	Took     time.Duration
	Failure  string
}

// writeOverlay writes the mutated files and the switch, and returns the path of the overlay.
func (h harness) writeOverlay(files map[string][]byte) (string, error) {
	files[switchPackage+"/switch.go"] = switchSource
	replace := map[string]string{}
	for name, text := range files {
		path := filepath.Join(h.work, strings.ReplaceAll(name, "/", "_")+".txt")
		if err := os.WriteFile(path, text, 0o600); err != nil {
			return "", err
		}
		replace[filepath.Join(h.root, name)] = path
	}
	text, err := json.Marshal(struct{ Replace map[string]string }{replace})
	path := filepath.Join(h.work, "overlay.json")
	return path, errors.Join(err, os.WriteFile(path, text, 0o600))
}

func (h harness) compile(ctx context.Context, overlay, pkg string) (binary, error) {
	b := binary{path: filepath.Join(h.work, filepath.Base(pkg)+".test"), dir: filepath.Join(h.root, pkg)}
	cmd := exec.CommandContext(ctx, "go", "test", "-c", "-vet=off", "-overlay", overlay, "-o", b.path, "./"+pkg)
	cmd.Dir = h.root
	if out, err := cmd.CombinedOutput(); err != nil {
		return b, fmt.Errorf("compile %s: %w\n%s", pkg, err, out)
	}
	text, err := os.ReadFile(b.path)
	b.hash = fmt.Sprintf("%.8x", sha256.Sum256(text))
	return b, err
}

// units compiles the simulations, and returns their units in the order in which a mutant meets them.
func (h harness) units(ctx context.Context, overlay string) ([]*unit, error) {
	failover, err := h.compile(ctx, overlay, "internal/data/failover")
	if err != nil {
		return nil, err
	}
	cluster, err := h.compile(ctx, overlay, "internal/node/sim")
	if err != nil {
		return nil, err
	}
	tests, err := exec.CommandContext(ctx, cluster.path, "-test.list=^TestSim").Output()
	if err != nil {
		return nil, fmt.Errorf("list the simulations: %w", err)
	}
	var all []*unit
	add := func(b binary, name, test string, args ...string) {
		pattern := "-test.run=^" + strings.ReplaceAll(test, "/", "$/^") + "$"
		all = append(all, &unit{binary: b, name: name, args: append(args, pattern, "-test.failfast")})
	}
	// The package's other simulation plants its own bugs, so its failure would be no detection.
	add(failover, "TestSimFailover", "TestSimFailover")
	addSeeds := func(test string, count int) {
		for seed := 1; seed <= count; seed++ {
			add(cluster, fmt.Sprint(test, "/seed=", seed), test, fmt.Sprint("-sim.seed=", seed), "-sim.survey")
		}
	}
	addSeeds("TestSimCollisions", collisions)
	addSeeds("TestSimGenerated", scenarios)
	add(cluster, "TestSimGenerated/directed", "TestSimGenerated/directed")
	seeded, count := regexp.MustCompile(`^TestSim(|Planned|Cluster|ClusterPlanned|Global|Lifecycle|Sidecars)$`), fmt.Sprint("-sim.runs=", runs)
	for test := range strings.FieldsSeq(string(tests)) {
		if seeded.MatchString(test) {
			for seed := 1; seed <= runs; seed++ {
				subtest := fmt.Sprint(test, "/seed=", seed)
				add(cluster, subtest, subtest, count)
			}
		} else if test != "TestSimGenerated" && test != "TestSimCollisions" {
			add(cluster, test, test, count)
		}
	}
	return slices.DeleteFunc(all, func(u *unit) bool { return !h.tests.MatchString(u.name) }), nil
}

// run runs a unit with an environment variable for the switch, and writes the output of a failure
// to log. It returns a summary of the failure, or "" if the unit passes.
func (u *unit) run(ctx context.Context, variable string, timeout time.Duration, log string) (failure string, err error) {
	limited, cancel := context.WithTimeout(ctx, timeout+time.Minute)
	defer cancel()
	cmd := exec.CommandContext(limited, u.path, append(slices.Clone(u.args), "-test.timeout="+timeout.String())...)
	cmd.Dir, cmd.Env = u.dir, append(os.Environ(), "GOMAXPROCS=1", "GOGC=400", "SUPERVISORD_TEST_TIER=ci", variable)
	cmd.Env = append(cmd.Env, u.env...)
	out, err := cmd.CombinedOutput()
	if _, failed := errors.AsType[*exec.ExitError](err); !failed || ctx.Err() != nil {
		return "", errors.Join(err, ctx.Err())
	}
	return summarize(string(out)), os.WriteFile(log, out, 0o600)
}

// summarize returns the invariant that a failed test reports, or else its first message.
func summarize(output string) string {
	for _, pattern := range []string{
		`(invariant \S+) at`, `(?m)^(?:panic|fatal error): (.{1,100})`, `(seed \d+ at second .{1,100})`, `_test\.go:\d+: (.{1,100})`,
	} {
		if found := regexp.MustCompile(pattern).FindStringSubmatch(output); found != nil {
			return found[1]
		}
	}
	return "it failed without a message"
}

// measure sets a unit's record.
func (h harness) measure(ctx context.Context, u *unit) error {
	path := filepath.Join(h.work, "records", u.hash+"-"+strings.ReplaceAll(u.name, "/", "-"))
	if text, err := os.ReadFile(path + ".json"); err == nil && h.reuse {
		return json.Unmarshal(text, &u.record)
	}
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		return err
	}
	start := time.Now()
	failure, err := u.run(ctx, "MUTANT_RECORD="+path, 20*time.Minute, path+".log")
	if err != nil {
		return fmt.Errorf("%s: %w", u.name, err)
	}
	u.record = record{Took: time.Since(start), Failure: failure}
	positions, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	for field := range strings.FieldsSeq(string(positions)) {
		n, err := strconv.Atoi(field)
		if err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		u.Infected = append(u.Infected, n)
	}
	text, err := json.Marshal(u.record)
	return errors.Join(err, os.WriteFile(path+".json", text, 0o600), os.Remove(path))
}
