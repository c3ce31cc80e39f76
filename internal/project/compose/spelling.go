package compose

import (
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"
)

// This file handles other spellings of supervisord's own keys and values.

var unitGap = regexp.MustCompile(`([0-9]) +([a-zµ%])|([a-z]) +([0-9])`)

// compact removes the spaces between numbers and units, as in "70 %" and
// "1m 30 s".
func compact(text string) string { return unitGap.ReplaceAllString(text, "$1$2$3$4") }

// parseDuration parses a duration in Go's syntax, which may also have days,
// weeks and spaces around its units.
func parseDuration(text string) (time.Duration, error) {
	text = compact(compact(text))
	if d, err := time.ParseDuration(text); err == nil {
		return d, nil
	}
	var d types.Duration
	err := d.DecodeMapstructure(text)
	return time.Duration(d), err
}

// anyBody is the largest max_body. It stands for 0, which means no limit to nginx.
const anyBody = 1 << 40

func readMaxBody(r *report, p place, v *value) int64 {
	if n, err := strconv.Atoi(v.text); err == nil && n == 0 {
		return anyBody
	}
	return readSize(r, p, v)
}

// warnSimilarExtension warns about an extension that looks like another word for
// one of supervisord's. It cannot be an error, because other tools may use it.
func warnSimilarExtension(r *report, at place, name string) {
	if len(at) != 1 && (len(at) != 3 || at[0] != "services") {
		return
	}
	word := strings.NewReplacer("-", "", "_", "").Replace(strings.ToLower(name[len("x-"):]))
	for _, similar := range []struct{ stem, key string }{
		{"autoscal", "x-autoscale"}, {"scal", "x-autoscale"}, {"ingress", "x-ingress"}, {"backup", "x-backup"},
		{"schedul", "x-schedule"}, {"cron", "x-schedule"}, {"deployment", "x-deploy"}, {"supervis", "x-supervisor"},
	} {
		if strings.HasPrefix(word, similar.stem) {
			r.warn(at, `ignored: unknown key, did you mean "`+similar.key+`"?`)
			return
		}
	}
	if _, near := nearest(name, []string{"x-deploy"}); near && len(at) == 3 {
		r.warn(at, `ignored: unknown key, did you mean "x-deploy"?`)
	}
}
