package console

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/supervisord/supervisord/internal/base/diskspace"
)

// Percent formats a fraction as a whole percentage.
func Percent(share float64) string { return strconv.FormatFloat(100*share, 'f', 0, 64) + "%" }

// PercentOf is like Percent but returns a dash if share is nil.
func PercentOf(share *float64) string {
	if share == nil {
		return "–"
	}
	return Percent(*share)
}

// Share formats a fraction as a percentage with up to four significant digits.
func Share(share float64) string { return strconv.FormatFloat(100*share, 'g', 4, 64) + "%" }

// Age formats a duration in its two largest units.
func Age(d time.Duration) string {
	s := int(max(d, 0).Seconds())
	switch {
	case s < 60:
		return fmt.Sprintf("%ds", s)
	case s < 60*60:
		return fmt.Sprintf("%dm%ds", s/60, s%60)
	case s < 24*60*60:
		return fmt.Sprintf("%dh%dm", s/3600, s%3600/60)
	}
	return fmt.Sprintf("%dd%dh", s/86400, s%86400/3600)
}

// Ago formats t relative to now, in the past or the future.
func Ago(t, now time.Time) string {
	switch {
	case t.IsZero():
		return "–"
	case t.After(now):
		return "in " + Age(t.Sub(now))
	}
	return Age(now.Sub(t)) + " ago"
}

// Stamp formats t in UTC to the second, for comparison with logs.
func Stamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// OrDash returns text, or a dash if it is empty.
func OrDash(text string) string {
	if text == "" {
		return "–"
	}
	return text
}

// Counted formats a count with its noun, such as "1 host" or "2 hosts".
func Counted(n int, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return strconv.Itoa(n) + " " + what + "s"
}

// Bytes formats a size in binary units.
func Bytes(n int64) string { return diskspace.Format(n) }

// SortedKeys returns the keys of m in sorted order.
func SortedKeys(m map[string]string) []string { return slices.Sorted(maps.Keys(m)) }
