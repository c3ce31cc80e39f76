package problems

import (
	"fmt"

	"github.com/supervisord/supervisord/internal/state"
)

// CannotSleep means that sites stay awake because a host could not hold their requests.
const CannotSleep Key = "cannot_sleep"

func sleepObstacles(v View) (all []Problem) {
	for _, host := range v.reporting() {
		if why := v.Facts[host].CannotHold; why != "" {
			all = append(all, Problem{
				Key: CannotSleep, Severity: state.SeverityWarning, Subject: AboutHost.Subject(host),
				Summary: fmt.Sprintf("%s keeps idle sites awake: %s", host, why),
				Hint: "a site sleeps only if nginx on every host can queue its requests; check that nginx on " + host +
					" is running with its Lua module, and that no custom directive uses access_by_lua or include",
			})
		}
	}
	return all
}
