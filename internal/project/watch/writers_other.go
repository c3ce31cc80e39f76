//go:build !linux

package watch

import "time"

// writers tracks nothing, because only Linux reports that a file was closed.
type writers struct{}

func newWriters() *writers { return nil }

func (*writers) close()                            {}
func (*writers) watch(map[string]bool)             {}
func (*writers) update()                           {}
func (*writers) busy([]string, time.Duration) bool { return false }
