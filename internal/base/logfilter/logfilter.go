// Package logfilter detects the level of a log line and selects lines by level and
// regular expression. The CLI and the logs API share it.
package logfilter

import (
	"encoding/json"
	"fmt"
	"regexp"
	"regexp/syntax"
	"strconv"
	"strings"
)

// Level is the severity of a log line, or zero if the line states none.
type Level int

const (
	debugLevel Level = iota + 1
	infoLevel
	warnLevel
	errorLevel
	fatalLevel
)

// Levels lists the names of the levels for help texts.
const Levels = "debug, info, warn, error or fatal"

// String returns the level's name, or "" for the zero level.
func (l Level) String() string { return [...]string{"", "debug", "info", "warn", "error", "fatal"}[l] }

// parseLevel parses the common names of log levels. ok is false for anything
// else.
func parseLevel(name string) (l Level, ok bool) {
	switch strings.ToLower(name) {
	case "trace", "verbose", "debug", "dbug":
		return debugLevel, true
	case "info", "information", "notice", "log":
		return infoLevel, true
	case "warn", "warning":
		return warnLevel, true
	case "error", "err", "eror":
		return errorLevel, true
	case "fatal", "critical", "crit", "panic", "alert", "emerg", "emergency":
		return fatalLevel, true
	}
	return 0, false
}

var (
	// color matches the terminal sequences that set colors and styles.
	color = regexp.MustCompile(`\x1b\[[0-9;:]*m`)
	// levelKey matches the level in a logfmt line.
	levelKey = regexp.MustCompile(`(?:^|\s)(?:level|lvl|severity)="?([A-Za-z]+)`)
	// levelWord matches a level that is a separate word: "ERROR", "[warn]",
	// "Error:", "WARNING -".
	levelWord = regexp.MustCompile(`(?:^|[\s\[(|<])([A-Z]{3,11}|[a-z]{3,11}(?:[\])>:])|[A-Z][a-z]{2,10}:)(?:$|[\s\])|>:,-])`)
)

// nearBeginning is the number of leading bytes of a line that are searched for
// a level word.
const nearBeginning = 80

// levelOf returns the level that a line states in JSON, in logfmt, or as a word
// near its start.
func levelOf(line string) Level {
	line = strings.TrimSpace(line)
	if strings.HasPrefix(line, "{") {
		var fields map[string]any
		if json.Unmarshal([]byte(line), &fields) == nil {
			return levelIn(fields)
		}
	}
	if m := levelKey.FindStringSubmatch(line); m != nil {
		if l, ok := parseLevel(m[1]); ok {
			return l
		}
	}
	for _, m := range levelWord.FindAllStringSubmatch(line[:min(len(line), nearBeginning)], -1) {
		if l, ok := parseLevel(strings.TrimRight(m[1], "])>:")); ok {
			return l
		}
	}
	return 0
}

// levelIn returns the level of a JSON line. Numeric levels follow bunyan and
// pino: 30 is info and 60 is fatal.
func levelIn(fields map[string]any) Level {
	for _, key := range []string{"level", "severity", "lvl", "levelname", "log.level", "@l"} {
		switch value := fields[key].(type) {
		case string:
			if l, ok := parseLevel(value); ok {
				return l
			}
		case float64:
			return min(max(Level(value/10)-1, debugLevel), fatalLevel)
		}
	}
	return 0
}

// Filter selects log lines. It is not safe for concurrent use.
type Filter struct {
	// grep is the pattern to match, or nil for all lines.
	grep *regexp.Regexp
	// least is the lowest level to select, or 0 for all.
	least Level
	// last maps each source to the level of its previous line. Lines without a
	// level, such as stack traces, inherit it.
	last map[string]Level
}

// New returns a filter for a regular expression and a minimum level. Either may be
// empty. An error starts with the name of the invalid argument, grep or level.
func New(grep, level string) (f Filter, err error) {
	f.last = map[string]Level{}
	if grep != "" {
		if f.grep, err = compile(grep); err != nil {
			return f, err
		}
	}
	if level != "" {
		l, ok := parseLevel(level)
		if !ok {
			return f, fmt.Errorf("level %s: expected %s", strconv.Quote(level), Levels)
		}
		f.least = l
	}
	return f, nil
}

// maxPattern limits the bytes of a pattern and the instructions of its program. Matching
// takes time and memory in proportion to the program, which repetitions multiply.
const maxPattern = 2000

func compile(grep string) (*regexp.Regexp, error) {
	if len(grep) > maxPattern {
		return nil, fmt.Errorf("grep: the pattern is too long: the limit is %d bytes", maxPattern)
	}
	tree, err := syntax.Parse(grep, syntax.Perl)
	if err != nil {
		return nil, fmt.Errorf("grep %q: %w", grep, err)
	}
	if program, err := syntax.Compile(tree.Simplify()); err != nil || len(program.Inst) > maxPattern {
		return nil, fmt.Errorf("grep %q: the pattern is too complex: use fewer or smaller repetitions", grep)
	}
	return regexp.Compile(grep)
}

// All reports whether the filter selects every line.
func (f Filter) All() bool { return f.grep == nil && f.least == 0 }

// Match reports whether the filter selects a line, and returns the level that the line
// itself states. Colors are ignored. Call Match for every line of a source, in order.
func (f Filter) Match(source, text string) (stated Level, ok bool) {
	if strings.Contains(text, "\x1b") {
		text = color.ReplaceAllString(text, "")
	}
	if stated = levelOf(text); stated != 0 {
		f.last[source] = stated
	}
	return stated, f.last[source] >= f.least && (f.grep == nil || f.grep.MatchString(text))
}
