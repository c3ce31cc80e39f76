package avoid

import (
	"math"

	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

// The test for a flaky instance and its constants are described in avoid.lua.
const (
	flakyLimit, rareErrors = 12, 0.03
	flakyWorth             = 0.25
	nearlyAll              = 0.9
)

// series counts the requests since an instance last had only rare errors.
type series struct {
	// credit rises with each error and falls with each other response. The series ends at 0.
	credit float64
	// errors and responses are the instance's counts.
	errors, responses           float64
	othersErrors, siteResponses float64
}

// add records an observation of an instance and of its entire site, and reports whether the instance is flaky.
func (s *series) add(own, site accesslog.Counts) bool {
	s.credit = min(flakyLimit, s.credit+float64(own.Errors)-rareErrors*float64(own.Requests-own.Errors))
	if s.credit <= 0 {
		*s = series{}
		return false
	}
	s.errors += float64(own.Errors)
	s.responses += float64(own.Requests)
	s.othersErrors += float64(site.Errors - own.Errors)
	s.siteResponses += float64(site.Requests)

	share := s.responses / s.siteResponses
	score := s.errors*math.Log(nearlyAll/share) + s.othersErrors*math.Log((1-nearlyAll)/max(1-share, 1-nearlyAll))
	if score < 0 && s.othersErrors > 0 {
		*s = series{}
	}
	return own.Errors > 0 && score >= flakyLimit
}
