package main

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// A ledger remembers which stages have passed on a commit, with one empty file for each stage. The
// zero ledger remembers nothing.
type ledger struct{ commit, dir string }

// openLedger returns the ledger of the checkout at root, below the cache directory. A tarball or
// a checkout with changes is no commit, and gets the zero ledger.
func openLedger(ctx context.Context, root, cache string) ledger {
	if _, err := os.Stat(filepath.Join(root, ".git")); err != nil {
		return ledger{}
	}
	changes, err := exec.CommandContext(ctx, "git", "-C", root, "status", "--porcelain").Output()
	if err != nil || len(changes) > 0 {
		return ledger{}
	}
	head, err := exec.CommandContext(ctx, "git", "-C", root, "rev-parse", "HEAD").Output()
	if err != nil {
		return ledger{}
	}
	commit := strings.TrimSpace(string(head))
	return ledger{commit: commit, dir: filepath.Join(cache, "supervisord-tests", "passed", commit)}
}

func (l ledger) hasPassed(s stage) bool {
	_, err := os.Stat(filepath.Join(l.dir, s.name))
	return l.dir != "" && err == nil
}

// record notes a pass, or forgets an earlier pass after a failure.
func (l ledger) record(s stage, passed bool) error {
	switch {
	case l.dir == "":
		return nil
	case !passed:
		return os.RemoveAll(filepath.Join(l.dir, s.name))
	}
	if err := os.MkdirAll(l.dir, 0o755); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(l.dir, s.name), nil, 0o644)
}

// left returns the stages that have not passed.
func (l ledger) left(all []stage) (left []stage) {
	for _, s := range all {
		if !l.hasPassed(s) {
			left = append(left, s)
		}
	}
	return left
}
