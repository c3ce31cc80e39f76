package compose

import (
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/fstest"
	"time"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// texts is a project: the compose file under "", and other files by name.
type texts map[string]string

func (files texts) parse(t testing.TB) (*Project, error) {
	fsys := fstest.MapFS{}
	opts := Options{Dir: "/srv/acme", FS: fsys}
	for file, text := range files {
		if file != "" {
			fsys["srv/acme/"+file] = &fstest.MapFile{Data: []byte(text)}
		}
		if file == "override.yml" {
			opts.Overrides = []string{"/srv/acme/" + file}
		}
	}
	return Parse(t.Context(), name, []byte(files[""]), opts)
}

// numberedLines repeats a line n times, with "#" replaced by its number and "@"
// by the previous number.
func numberedLines(n int, line string) string {
	var b strings.Builder
	for i := 1; i <= n; i++ {
		b.WriteString(strings.ReplaceAll(strings.ReplaceAll(line, "#", fmt.Sprint(i)), "@", fmt.Sprint(i-1)))
	}
	return b.String()
}

func allocated(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

const webService = "services:\n  web:\n    image: acme/web:1\n"

func TestLimitsRejectBeforeExpanding(t *testing.T) {
	testenv.CI(t)
	const expands, size = "beyond the limit of 8 MiB", "exceeds the size limit of 1 MiB"
	long := strings.Repeat("x", 400_000)
	many := func(keys string) string { return numberedLines(1000, "  s#: {image: a, "+keys+"}\n") }
	doubling := "V0=0123456789\n" + numberedLines(10, "V#="+strings.Repeat("${V@}", 10)+"\n")
	for title, tc := range map[string]struct {
		files texts
		want  string
	}{
		"a large file":         {texts{"": webService + "#" + strings.Repeat("x", MaxFileSize)}, size},
		"a large .env":         {texts{"": webService, ".env": strings.Repeat("#", MaxFileSize+1)}, size},
		"a large include":      {texts{"": "include: [a.yml]\n", "a.yml": strings.Repeat("#", MaxFileSize+1)}, size},
		"variables in .env":    {texts{"": webService, ".env": doubling}, "/srv/acme/.env:7:1: variables"},
		"variables in a file":  {texts{"": webService + "    env_file: a.env\n", "a.env": doubling}, "/srv/acme/a.env:7:1: variables"},
		"a repeated variable":  {texts{"": webService + "    user: " + strings.Repeat("$A", 3000), ".env": "A=" + long}, expands},
		"the project name":     {texts{"": webService + "name: " + strings.Repeat("$A", 3000), ".env": "A=" + long}, expands},
		"repeated defaults":    {texts{"": webService + "    user: " + strings.Repeat("${A:-a}", 50_000)}, expands},
		"defaults in .env":     {texts{"": webService, ".env": "B=" + strings.Repeat("${A:-a}", 50_000)}, expands},
		"an aliased string":    {texts{"": "x-a: &a " + long + "\n" + webService + "    command: [" + strings.Repeat("*a,", 3000) + "]"}, expands},
		"a long key":           {texts{"": "x-a:\n  ? " + long + "\n  : [" + strings.Repeat("a,", 3000) + "]\n" + webService}, expands},
		"extends":              {texts{"": webService + "    command: " + long + "\n" + many("extends: web")}, expands},
		"extends with a file":  {texts{"": "services:\n" + many("extends: {file: a.yml, service: web}"), "a.yml": webService + "#" + long}, expands},
		"a shared env file":    {texts{"": "services:\n" + many("env_file: a.env"), "a.env": "A=" + long}, expands},
		"inherited variables":  {texts{"": "services:\n" + many("environment: [A]"), ".env": "A=" + long}, expands},
		"a shared config":      {texts{"": "configs: {c: {content: " + long + "}}\nservices:\n" + many("configs: [c]")}, expands},
		"port ranges":          {texts{"": "services:\n" + many(`ports: ["1-40000"]`)}, "limit of 65536 ports"},
		"extended port ranges": {texts{"": webService + "    ports: [1-1000]\n" + many("extends: web")}, "limit of 65536 ports"},
		"includes":             {texts{"": "include: [" + strings.Repeat("a.yml,", 3000) + "]", "a.yml": webService}, "limit of 200 included files"},
		"values":               {texts{"": webService + "x-a: [" + strings.Repeat("a,", maxNodes) + "]"}, "limit of 50000 values"},
		"nesting":              {texts{"": webService + "x-a: " + strings.Repeat("[", 70) + strings.Repeat("]", 70)}, "limit of 64 levels"},
	} {
		var err error
		bytes := allocated(func() { _, err = tc.files.parse(t) })
		if err == nil || !strings.Contains(err.Error(), tc.want) || len(problemsIn(t, err)) != 1 {
			t.Errorf("%s: got %.300v, want only %q", title, err, tc.want)
		}
		// Most of these projects expand to 400 MB or more.
		if bytes > 300<<20 {
			t.Errorf("%s: allocated %d MiB", title, bytes>>20)
		}
	}
}

type endless struct{}

func (endless) Read(p []byte) (int, error) { return len(p), nil }

func TestReadStopsAtTheLimit(t *testing.T) {
	if _, err := Read("input", endless{}); err == nil || !strings.Contains(err.Error(), "input:1:1: the file exceeds the size limit of 1 MiB") {
		t.Errorf("got %v", err)
	}
	text := webService + strings.Repeat("#", MaxFileSize-len(webService))
	data, err := Read("input", strings.NewReader(text))
	if _, invalid := (texts{"": string(data)}).parse(t); err != nil || invalid != nil || len(data) != MaxFileSize {
		t.Errorf("a file of the maximum size: %d bytes, %v, %v", len(data), err, invalid)
	}
}

// growing returns valid projects of size n, each of which grows in one way.
func growing(n int) map[string]texts {
	env := webService + "    environment:\n"
	return map[string]texts{
		"port range":      {"": webService + fmt.Sprintf("    ports: [\"49152-%d:49152-%[1]d/udp\"]\n", 49151+n)},
		"port list":       {"": webService + "    ports:\n" + numberedLines(n, "      - \"#:#\"\n")},
		"services":        {"": "services:\n" + numberedLines(n/8, "  s#: {image: a, restart: always}\n")},
		"dependencies":    {"": "services:\n  s0: {image: a}\n" + numberedLines(n/8, "  s#: {image: a, depends_on: [s@]}\n")},
		"variables":       {"": env + numberedLines(n, "      V#: ${A#:-a}\n")},
		"unset variables": {"": env + numberedLines(n, "      - V#=${A#}\n")},
		"aliases":         {"": "x-a: &a text\n" + env + numberedLines(n, "      V#: *a\n")},
		"env file":        {"": webService + "    env_file: a.env\n", "a.env": numberedLines(n, "V#=${V@}${UNSET#}\n")},
		"override":        {"": env + numberedLines(n, "      - A#=a\n"), "override.yml": env + numberedLines(n, "      - B#=b\n")},
		"mounts":          {"": webService + "    volumes:\n" + numberedLines(n/8, "      - ./d#:/d#:ro\n")},
	}
}

func TestMemoryIsLinear(t *testing.T) {
	small, large := growing(256), growing(1024)
	for title := range small {
		var bytes [2]uint64
		for i, files := range []texts{small[title], large[title]} {
			bytes[i] = allocated(func() {
				if _, err := files.parse(t); err != nil {
					t.Fatalf("%s: %v", title, err)
				}
			})
		}
		if bytes[1] > 6*bytes[0] {
			t.Errorf("%s: 4 times the input allocates %.1f times as much", title, float64(bytes[1])/float64(bytes[0]))
		}
	}
}

// BenchmarkGrowth reports how time and memory grow with 8 times the input. A
// ratio of 8 is linear, and 64 is quadratic.
func BenchmarkGrowth(b *testing.B) {
	small, large := growing(2048), growing(16384)
	for _, title := range slices.Sorted(maps.Keys(small)) {
		b.Run(title, func(b *testing.B) {
			var took [2]time.Duration
			var bytes [2]uint64
			for b.Loop() {
				for i, files := range []texts{small[title], large[title]} {
					runtime.GC()
					start := cpuTime(b)
					bytes[i] = allocated(func() {
						if _, err := files.parse(b); err != nil {
							b.Fatal(err)
						}
					})
					took[i] += cpuTime(b) - start
				}
			}
			b.ReportMetric(float64(took[1])/float64(took[0]), "cpu-ratio")
			b.ReportMetric(float64(bytes[1])/float64(bytes[0]), "memory-ratio")
			b.ReportMetric(took[1].Seconds()/float64(b.N), "cpu-s")
		})
	}
}

func cpuTime(b *testing.B) time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		b.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
