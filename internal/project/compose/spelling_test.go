package compose

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"
	"unicode/utf16"

	"github.com/supervisord/supervisord/autoscale"
)

func inUTF16(text string, bigEndian bool) string {
	var out []byte
	for _, u := range utf16.Encode([]rune(text)) {
		pair := []byte{byte(u), byte(u >> 8)}
		if bigEndian {
			slices.Reverse(pair)
		}
		out = append(out, pair...)
	}
	return string(out)
}

func TestEnvFileEncodings(t *testing.T) {
	const text = "# settings\nA=café\nB=2\n"
	crlf := strings.ReplaceAll(text, "\n", "\r\n")
	for title, content := range map[string]string{
		"CRLF":                      crlf,
		"CR":                        strings.ReplaceAll(text, "\n", "\r"),
		"a byte order mark":         "\ufeff" + text,
		"UTF-16":                    inUTF16("\ufeff"+crlf, false),
		"UTF-16, big-endian":        inUTF16("\ufeff"+text, true),
		"Windows-1252 in a comment": "# r\xe9glages\nA=café\nB=2 # d\xe9faut\n",
		"a name on the last line":   text + "UNSET",
	} {
		for _, files := range []texts{
			{"": webService + "    env_file: a.env\n", "a.env": content},
			{"": webService + "    environment: [A, B]\n", ".env": content},
		} {
			p, err := files.parse(t)
			if err != nil {
				t.Errorf("%s: %v", title, err)
			} else if got := p.Spec.Services["web"].Container.Environment; !slices.Equal(got, []string{"A=café", "B=2"}) {
				t.Errorf("%s: got %q", title, got)
			}
		}
	}
}

func TestByteOrderMarksChangeNothing(t *testing.T) {
	plain := texts{
		"":          "include: [more.yml]\n" + webService + "    x-ingress: {hosts: [_], port: 80, nginx: site.conf, basic_auth: users}\n",
		"more.yml":  "services: {more: {image: a, command: [café]}}\n",
		"site.conf": "gzip off;\n",
		"users":     "u:hash\n",
	}
	want, err := plain.parse(t)
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range plain {
		for _, saved := range []string{"\ufeff" + text, inUTF16("\ufeff"+text, false)} {
			files := maps.Clone(plain)
			files[name] = saved
			if got, err := files.parse(t); err != nil || got.Spec.Hash != want.Spec.Hash || got.Spec.Source != want.Spec.Source {
				t.Errorf("%q gives another spec: %v", saved, err)
			}
		}
	}
}

func TestRawEnvFile(t *testing.T) {
	p, err := texts{
		"":      webService + "    env_file: [{path: a.env, format: raw}]\n",
		"a.env": "# a comment\r\n  A=\"$x\" # y\r\n\r\nB\r\nUNSET\r\n", ".env": "B=2",
	}.parse(t)
	if err != nil {
		t.Fatal(err)
	}
	if got := p.Spec.Services["web"].Container.Environment; !slices.Equal(got, []string{`A="$x" # y`, "B=2"}) {
		t.Errorf("got %q", got)
	}
}

func TestErrorsNameTheCause(t *testing.T) {
	for _, tc := range []struct {
		files texts
		want  string
	}{
		{texts{"": webService, ".env": "# r\xe9glages\nA=1\nB=caf\xe9\n"}, ".env:3:1: not UTF-8: want a text file in UTF-8; convert"},
		{texts{"": webService, ".env": "CAF\xc9=1\n"}, ".env:1:1: not UTF-8"},
		{texts{"": webService, ".env": "A=1\n" + inUTF16("B=2\n", false)}, ".env:2:1: a NUL byte"},
		{texts{"": inUTF16(webService, false)}, "control character"},
		{texts{"": webService + "\tuser: app\n"}, ":4:1: invalid YAML: the line is indented with a tab"},
		{texts{"": webService + "    ports:\n    \t- 80\n"}, ":5:5: invalid YAML: the line is indented with a tab"},
		{texts{"": webService + "    user:\u00a0app\n    init: true\n"}, ":4:10: invalid YAML: a no-break space"},
		{texts{"": "```yaml\n" + webService + "```\n"}, ":1:1: invalid YAML: a Markdown code fence"},
		{texts{"": webService + "    ports: [\"${PORT}:${PORT}\"]\n"}, `invalid value (not set: PORT)`},
		{texts{"": webService + "    x-ingress: {hosts: [_], port: $PORT}\n"}, `invalid value (not set: PORT)`},
		{texts{"": webService + "    x-ingress: {hosts: [_], port: 80, drain: 3 0s}\n"}, "want a duration"},
	} {
		if _, err := tc.files.parse(t); err == nil || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("got %v, want %q", err, tc.want)
		}
	}
}

func TestUnitsAsPeopleWriteThem(t *testing.T) {
	p, err := texts{"": webService + `    x-autoscale: {min: 1, max: 4, cpu: {scale_out_above: 70 %, scale_in_below: 20%}}
    x-ingress:
      hosts: [example.com]
      port: 80
      tls: manual
      hsts: 365d
      drain: 30 s
      max_body: 0
      rate_limit: {rate: 10 r/s}
      timeouts: {read: 1 m 30 s, websocket: 1d}
      static: [{path: /a/, max_age: 7d}, {path: /b/, max_age: 1w12h}]
`}.parse(t)
	if err != nil {
		t.Fatal(err)
	}
	const day = 24 * time.Hour
	s := p.Spec.Services["web"]
	in := s.Ingress
	got := fmt.Sprint(in.HSTS.MaxAge, s.Drain, in.Timeouts.Read, in.Static[0].MaxAge, in.Static[1].MaxAge, in.MaxBody, in.RateLimit.PerSecond, s.Autoscale.Bands[autoscale.CPU].Above)
	if want := fmt.Sprint(365*day, 30*time.Second, 90*time.Second, 7*day, 7*day+12*time.Hour, 1<<40, 10, 0.7); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestSimilarExtensionsDrawAWarning(t *testing.T) {
	for key, want := range map[string]string{
		"x-autoscaling": "x-autoscale", "x-auto_scaling": "x-autoscale", "x-scale": "x-autoscale", "x-ingress-config": "x-ingress",
		"x-cron": "x-schedule", "x-deplyo": "x-deploy", "x-team": "",
	} {
		p, err := texts{"": webService + "    " + key + ": {a: 1}\n"}.parse(t)
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(p.Warnings); (want == "" && got != "[]") || (want != "" && !strings.Contains(got, `did you mean "`+want+`"?`)) {
			t.Errorf("%s: got %s", key, got)
		}
	}
}

func TestErrorsDoNotDependOnLineEnds(t *testing.T) {
	for _, line := range []string{"\timage: web", "    image: w\x01b", "    image: w\xffb", "```", "    imgae: web"} {
		errorWith := func(end string) string {
			text := strings.Join([]string{"name: acme", "", "services:", "  web:", line, ""}, end)
			_, err := Parse(t.Context(), name, []byte(text), Options{Dir: "/srv/acme", FS: fstest.MapFS{}})
			if err == nil {
				t.Fatalf("%q is accepted", text)
			}
			return err.Error()
		}
		for _, end := range []string{"\r\n", "\r"} {
			if got, want := errorWith(end), errorWith("\n"); got != want {
				t.Errorf("with the line end %q: %s, want %s", end, got, want)
			}
		}
	}
}
