package backup

import (
	"fmt"
	"strings"
	"time"

	cron "github.com/netresearch/go-cron"
)

// Schedule specifies when something is due: a five-field cron expression in a
// time zone, or a descriptor such as @daily or "@every 6h".
//
// Cron expressions use wall-clock time, which shifts for daylight saving time.
// A skipped time is due immediately after the gap. A repeated time is due only
// the first time, unless the hour field is "*" or "*/n", which refers to
// elapsed hours and is due both times. "@every" counts from the last due time
// and ignores the zone.
type Schedule struct {
	rule  cron.Schedule
	every time.Duration
	zone  *time.Location
	// hourly is set if the hour field is a wildcard.
	hourly bool
}

// ScheduleError describes a problem with a schedule and its position in the
// text.
type ScheduleError struct {
	// Offset is the byte offset at which the problem starts.
	Offset  int
	Problem string
}

func (e *ScheduleError) Error() string { return e.Problem }

// LeastEvery is the shortest interval of a schedule.
const LeastEvery = time.Minute

// maxShift exceeds any clock change that a zone has ever made, except across
// the date line.
const maxShift = 3 * time.Hour

// ParseSchedule parses a schedule. zone is a time zone name such as
// "Europe/Berlin", or "" for UTC. Errors in text are of type *ScheduleError.
func ParseSchedule(text, zone string) (Schedule, error) {
	loc, err := time.LoadLocation(zone)
	if err != nil || strings.EqualFold(zone, "local") {
		// The local zone may differ between hosts.
		return Schedule{}, fmt.Errorf("unknown time zone %q: expected a name such as Europe/Berlin", zone)
	}
	trimmed := strings.TrimSpace(text)
	switch {
	case trimmed == "":
		return Schedule{}, &ScheduleError{0, "the schedule is empty"}
	case strings.HasPrefix(trimmed, "@every"):
		return parseEvery(text, trimmed)
	case strings.HasPrefix(trimmed, "@"):
		rule, err := parser(cron.Descriptor).Parse(trimmed)
		// The parser also accepts @manual, which is never due.
		if err != nil || rule.Next(time.Unix(0, 0).UTC()).IsZero() {
			return Schedule{}, &ScheduleError{strings.Index(text, "@"), fmt.Sprintf("unknown schedule %q: expected @hourly, @daily, @weekly, @monthly, @yearly or @every DURATION", trimmed)}
		}
		return Schedule{rule: rule, zone: loc, hourly: trimmed == "@hourly"}, nil
	case strings.Contains(trimmed, "="):
		return Schedule{}, &ScheduleError{strings.Index(text, trimmed), "set the time zone with the timezone key"}
	}
	return parseCron(text, loc)
}

func parser(more cron.ParseOption) cron.Parser {
	return cron.MustNewParser(cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow | more)
}

func parseEvery(text, trimmed string) (Schedule, error) {
	rest := strings.TrimPrefix(trimmed, "@every")
	at := strings.Index(text, "@every") + len("@every")
	word := strings.TrimSpace(rest)
	if i := strings.Index(rest, word); word != "" {
		at += i
	}
	d, err := time.ParseDuration(word)
	switch {
	case err != nil || !strings.HasPrefix(rest, " "):
		return Schedule{}, &ScheduleError{at, fmt.Sprintf("invalid duration %q: expected a value such as @every 6h", word)}
	case d < LeastEvery:
		return Schedule{}, &ScheduleError{at, fmt.Sprintf("the interval %s is shorter than the minimum of %s", word, LeastEvery)}
	}
	return Schedule{every: d.Truncate(time.Second)}, nil
}

// parseCron parses a cron expression. The parser does not report positions, so
// each field is tried separately to find the invalid one.
func parseCron(text string, loc *time.Location) (Schedule, error) {
	names := []string{"minute", "hour", "day of month", "month", "day of week"}
	fields, offsets := split(text)
	if len(fields) != len(names) {
		at := len(strings.TrimRight(text, " \t"))
		if len(fields) > len(names) {
			at = offsets[len(names)]
		}
		return Schedule{}, &ScheduleError{at, fmt.Sprintf("got %d fields, expected 5 (minute hour day month weekday)", len(fields))}
	}
	p := parser(0)
	for i, f := range fields {
		line := []string{"*", "*", "*", "*", "*"}
		line[i] = f
		if _, err := p.Parse("CRON_TZ=UTC " + strings.Join(line, " ")); err != nil {
			return Schedule{}, &ScheduleError{offsets[i], fmt.Sprintf("%s %q: %v", names[i], f, err)}
		}
	}
	if MatchesEitherDay(text) {
		p = parser(cron.DowOrDom)
	}
	rule, err := p.Parse("CRON_TZ=UTC " + strings.Join(fields, " "))
	if err != nil {
		return Schedule{}, &ScheduleError{offsets[0], err.Error()}
	}
	s := Schedule{rule: rule, zone: loc, hourly: strings.HasPrefix(fields[1], "*")}
	if rule.Next(time.Unix(0, 0).UTC()).IsZero() {
		return Schedule{}, &ScheduleError{offsets[2], "this date never occurs"}
	}
	return s, nil
}

// MatchesEitherDay reports whether a cron line restricts both the day of the month
// and the day of the week. As in crontab(5), such a line is due on days that match
// either field, and a field that starts with "*" does not count as restricted.
func MatchesEitherDay(text string) bool {
	f := strings.Fields(text)
	return len(f) == 5 && !strings.ContainsAny(f[2][:1]+f[4][:1], "*?")
}

func split(text string) (fields []string, offsets []int) {
	at := 0
	for f := range strings.FieldsSeq(text) {
		at += strings.Index(text[at:], f)
		fields = append(fields, f)
		offsets = append(offsets, at)
		at += len(f)
	}
	return fields, offsets
}

// Next returns the first due time after the given time. It is a pure function.
func (s Schedule) Next(after time.Time) time.Time {
	after = after.UTC()
	if s.every > 0 {
		return after.Add(s.every)
	}
	if s.rule == nil {
		return time.Time{}
	}
	// Try every candidate wall-clock time until no later one can precede the
	// best.
	var best time.Time
	for wall := s.rule.Next(wallOf(after, s.zone).Add(-maxShift - time.Second)); !wall.IsZero(); wall = s.rule.Next(wall) {
		if !best.IsZero() && wall.After(wallOf(best, s.zone).Add(maxShift)) {
			break
		}
		for _, at := range s.instants(wall) {
			if at.After(after) && (best.IsZero() || at.Before(best)) {
				best = at
			}
		}
	}
	return best
}

// Last returns the latest due time in (after, now], or false if there is none.
// Any number of missed times collapse into one.
func (s Schedule) Last(after, now time.Time) (time.Time, bool) {
	if s.every > 0 {
		n := now.Sub(after) / s.every
		return after.UTC().Add(n * s.every), n > 0
	}
	const day = 24 * time.Hour
	// Widen the search gradually to avoid iterating over all of a long outage.
	for _, window := range []time.Duration{time.Hour, day, 8 * day, 32 * day, 367 * day, 5 * 366 * day} {
		from := after
		if early := now.Add(-window); early.After(from) {
			from = early
		}
		var last time.Time
		for at := s.Next(from); !at.IsZero() && !at.After(now); at = s.Next(at) {
			last = at
		}
		if !last.IsZero() || from.Equal(after) {
			return last, !last.IsZero()
		}
	}
	return time.Time{}, false
}

// wallOf returns the wall-clock time of at in zone, expressed as if it were
// UTC.
func wallOf(at time.Time, zone *time.Location) time.Time {
	t := at.In(zone)
	return time.Date(t.Year(), t.Month(), t.Day(), t.Hour(), t.Minute(), t.Second(), t.Nanosecond(), time.UTC)
}

// instants returns the instants at which a wall-clock time is due.
func (s Schedule) instants(wall time.Time) []time.Time {
	offset := func(at time.Time) time.Duration {
		_, seconds := at.In(s.zone).Zone()
		return time.Duration(seconds) * time.Second
	}
	before := offset(wall.Add(-24 * time.Hour))
	after := offset(wall.Add(24 * time.Hour))
	var found []time.Time
	for _, o := range []time.Duration{before, after} {
		at := wall.Add(-o)
		if wallOf(at, s.zone).Equal(wall) && (len(found) == 0 || !found[0].Equal(at)) {
			found = append(found, at)
		}
	}
	switch {
	case len(found) == 0:
		// The clock skipped this time. With the old offset it falls just after
		// the gap, which ends where the new offset starts.
		end, _ := wall.Add(-before).In(s.zone).ZoneBounds()
		return []time.Time{end.UTC()}
	case len(found) == 2 && found[1].Before(found[0]):
		found[0], found[1] = found[1], found[0]
	}
	if !s.hourly {
		found = found[:1]
	}
	return found
}
