package main

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

var errSourceChanged = errors.New("files in the checkout changed during the run")

// A ledger remembers the passes of stages, with one empty file for each stage and fingerprint.
type ledger struct {
	dir    string
	module fs.FS
	// opened is the source at the start of the run.
	opened *source
}

// openLedger returns the ledger for the source in module, below the cache directory.
func openLedger(module fs.FS, cache string) (ledger, error) {
	opened, err := readSource(module)
	return ledger{dir: filepath.Join(cache, "supervisord-tests", "passed"), module: module, opened: opened}, err
}

func (l ledger) entry(s stage) string {
	return filepath.Join(l.dir, s.name+"."+l.opened.fingerprint(s))
}

func (l ledger) hasPassed(s stage) bool {
	_, err := os.Stat(l.entry(s))
	return err == nil
}

// record notes a pass, or forgets an earlier pass after a failure. If the stage's source has changed
// during the run, the result belongs to neither version, and record returns errSourceChanged.
func (l ledger) record(s stage, passed bool) error {
	now, err := readSource(l.module)
	if err != nil {
		return err
	}
	if now.fingerprint(s) != l.opened.fingerprint(s) {
		return errSourceChanged
	}
	if !passed {
		return os.RemoveAll(l.entry(s))
	}
	if err := os.MkdirAll(l.dir, 0o755); err != nil {
		return err
	}
	return os.WriteFile(l.entry(s), nil, 0o644)
}

// left returns the stages that have no valid pass.
func (l ledger) left(all []stage) (left []stage) {
	for _, s := range all {
		if !l.hasPassed(s) {
			left = append(left, s)
		}
	}
	return left
}
