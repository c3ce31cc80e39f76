package logfilter

import (
	"strings"
	"testing"
)

func TestLevelOfALine(t *testing.T) {
	for line, want := range map[string]Level{
		`{"level":"warn","msg":"slow"}`:                                     warnLevel,
		`{"level":30,"time":1,"msg":"listening"}`:                           infoLevel,
		`{"level":50,"msg":"error"}`:                                        errorLevel,
		`{"severity":"CRITICAL","message":"x"}`:                             fatalLevel,
		`{"msg":"an error, says the text"}`:                                 0,
		`time=2026-12-01T00:00:00Z level=ERROR msg="cannot connect"`:        errorLevel,
		`ts=1 lvl=dbug msg=x`:                                               debugLevel,
		`2026-12-01 10:00:00,123 - root - ERROR - division by zero`:         errorLevel,
		`2026-12-01 10:00:00.123 UTC [42] LOG:  checkpoint complete`:        infoLevel,
		`2026-12-01 10:00:00.123 UTC [42] FATAL:  the database is starting`: fatalLevel,
		`2026/12/01 10:00:00 [error] 31#31: *1 connect() failed`:            errorLevel,
		`[WARNING] deprecated`:                                              warnLevel,
		`Error: Cannot find module 'x'`:                                     errorLevel,
		`INFO:     Application startup complete.`:                           infoLevel,
		`GET /error 200`:     0,
		`no error was found`: 0,
		`    at Object.<anonymous> (/app/index.js:1:7)`: 0,
		``: 0,
	} {
		if got := levelOf(line); got != want {
			t.Errorf("%s: %d, want %d", line, got, want)
		}
	}
}

func TestLogLevelIsInheritedByStackTrace(t *testing.T) {
	f, err := New("", "error")
	if err != nil {
		t.Fatal(err)
	}
	for _, l := range []struct {
		instance, text string
		shown          bool
	}{
		{"a", "INFO: started", false},
		{"a", "listening", false},
		{"a", "Error: no such table", true},
		{"b", "at once", false},
		{"a", "    at query (db.js:1:7)", true},
		{"a", "INFO: goes on", false},
		{"a", "    more", false},
	} {
		if _, got := f.Match(l.instance, l.text); got != l.shown {
			t.Errorf("%s: %s: shown %v", l.instance, l.text, got)
		}
	}
}

func TestColorsAreIgnored(t *testing.T) {
	f, err := New(`^WARN disk`, "warn")
	if err != nil {
		t.Fatal(err)
	}
	if level, ok := f.Match("a", "\x1b[1;33mWARN\x1b[0m disk is full"); !ok || level.String() != "warn" {
		t.Errorf("level %q, selected %v", level, ok)
	}
}

func TestExpensivePatternsAreRejected(t *testing.T) {
	for grep, want := range map[string]string{
		strings.Repeat(".{1000}", 3000): "too long", strings.Repeat("(.?){1000}", 10) + "#": "too complex",
		".{1000}": "", strings.Repeat("request-0123456789|", 50) + "panic": "",
	} {
		_, err := New(grep, "")
		if (err == nil) != (want == "") || (err != nil && (!strings.HasPrefix(err.Error(), "grep") || !strings.Contains(err.Error(), want))) {
			t.Errorf("%.30s: got %.100v, want %q", grep, err, want)
		}
	}
}
