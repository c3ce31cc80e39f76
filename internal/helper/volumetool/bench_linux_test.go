package volumetool

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"strconv"
	"testing"
	"time"
)

var benchFiles = flag.Int("files", 20_000, "number of files in BenchmarkManyFiles")

// peakMemory runs f and returns the process's peak resident memory during it, in MiB.
func peakMemory(b *testing.B, f func()) float64 {
	debug.FreeOSMemory()
	must(b, os.WriteFile("/proc/self/clear_refs", []byte("5"), 0))
	f()
	status, err := os.ReadFile("/proc/self/status")
	must(b, err)
	kib, err := strconv.ParseFloat(string(regexp.MustCompile(`VmHWM:\s*(\d+)`).FindSubmatch(status)[1]), 64)
	must(b, err)
	return kib / 1024
}

// BenchmarkManyFiles backs up and restores files that are all in one directory, which is the
// worst case for memory. One file in a hundred has content.
func BenchmarkManyFiles(b *testing.B) {
	// Helper containers run with the default setting.
	defer debug.SetGCPercent(debug.SetGCPercent(100))
	dir := b.TempDir()
	for n := range *benchFiles {
		var content []byte
		if n%100 == 0 {
			content = make([]byte, 3000)
		}
		must(b, os.WriteFile(filepath.Join(dir, fmt.Sprintf("%036d.jpg", n)), content, 0o644))
	}
	measure := func(name string, f func()) {
		began := time.Now()
		b.ReportMetric(peakMemory(b, f), name+"-MiB")
		b.ReportMetric(time.Since(began).Seconds(), name+"-s")
	}
	for b.Loop() {
		archive, err := os.Create(filepath.Join(b.TempDir(), "archive"))
		must(b, err)
		r := Request{Op: OpPack, Roots: []Root{{Name: "tree", Dir: dir}}}
		var packed Result
		measure("pack", func() { packed = succeed(b, r, nil, archive) })
		r.Op, r.Stage = OpCapture, b.TempDir()
		measure("capture", func() { succeed(b, r, nil, nil) })
		_, err = archive.Seek(0, 0)
		must(b, err)
		r = Request{Op: OpUnpack, Roots: []Root{{Name: "tree", Dir: b.TempDir(), Sum: packed.Trees[0].Sum}}}
		measure("restore", func() { succeed(b, r, archive, nil) })
		must(b, archive.Close())
	}
}
