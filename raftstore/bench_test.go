package raftstore_test

import (
	"syscall"
	"testing"
	"time"

	"github.com/supervisord/supervisord/raftstore"
)

// processorTime returns the CPU time that this process has used.
func processorTime(b *testing.B) time.Duration {
	b.Helper()
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// BenchmarkThreeServersAtRest measures the CPU time of an idle leader and its
// two followers.
func BenchmarkThreeServersAtRest(b *testing.B) {
	const span = 10 * time.Second
	c := newWired(b, 3, raftstore.LAN(), func(int) raftstore.Machine { return &registers{} })
	c.voting(3)
	time.Sleep(2 * time.Second)
	for b.Loop() {
		before := processorTime(b)
		time.Sleep(span)
		b.ReportMetric(100*float64(processorTime(b)-before)/float64(span), "%-of-a-core")
	}
}
