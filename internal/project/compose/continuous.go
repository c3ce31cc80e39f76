package compose

import (
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// Defaults and limits of x-backup.continuous.
const (
	day              = 24 * time.Hour
	defaultWALBuffer = 10 << 30
	minWALBuffer     = 64 << 20
	// maxKeptBases keeps the state small.
	maxKeptBases = 400
)

// readContinuous reads x-backup.continuous, which is true, false or:
//
//	keep: 7d          # how far back the database can be restored
//	base_every: 1d    # the longest interval between base backups
//	buffer: 10G       # the most WAL that may wait on a disk
func readContinuous(r *report, p place, v *value) *state.Continuous {
	c := &state.Continuous{Keep: 7 * day, BaseEvery: day, Buffer: defaultWALBuffer}
	enabled := true
	period := func(at *time.Duration) shape {
		return func(r *report, p place, v *value) {
			if *at = readDuration(r, p, v); !r.isBad(p) && (*at < time.Second || *at > 366*day) {
				r.at(p, v, v.written(), "a duration from 1s to 366d")
			}
		}
	}
	before := len(r.errs)
	keys := rules{closed: true, known: table{
		"keep":       {read: period(&c.Keep), doc: "how far back the database can be restored (default 7d)"},
		"base_every": {read: period(&c.BaseEvery), doc: "longest interval between base backups (default 1d)"},
		"buffer": {
			doc: "most WAL that may wait on the database's disk, and again on the receiver's " +
				"(default 10G, and never more than a quarter of the free space)",
			read: func(r *report, p place, v *value) {
				if c.Buffer = readSize(r, p, v); !r.isBad(p) && c.Buffer < minWALBuffer {
					r.at(p, v, v.written(), "a size of at least 64M")
				}
			},
		},
	}}
	forms{scalar: into(&enabled, readBool), mapping: keys.check, want: "true, false or a mapping"}.check(r, p, v)
	if !enabled || v.kind == probeKind {
		return nil
	}
	if len(r.errs) == before && c.Keep/c.BaseEvery > maxKeptBases {
		r.key(p, v, "this would retain more than 400 base backups", "a shorter keep or a longer base_every")
	}
	return c
}

// checkContinuous rejects the keys of x-backup that contradict continuous.
func checkContinuous(r *report, p place, v *value, b *state.Backup) {
	switch key := v.get("continuous"); {
	case b.Continuous == nil:
	case b.Engine != "postgres" && b.Engine != "":
		r.key(p.child("continuous"), key, "only PostgreSQL can be backed up continuously", "engine: postgres, or no continuous key")
	case b.Database != "":
		r.key(p.child("continuous"), key, "a continuous backup has all databases of the server", "either database or continuous")
	}
}
