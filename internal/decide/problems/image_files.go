package problems

import (
	"fmt"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/decide/imagefiles"
	"github.com/supervisord/supervisord/internal/state"
)

// missingFiles returns a single problem for all hosts that cannot copy a service's files from its image.
func missingFiles(v View, name string) []Problem {
	s, _ := v.Cluster.Service(name)
	failures := imagefiles.Failures(v.Cluster, s)
	if len(failures) == 0 {
		return nil
	}
	var hosts []string
	for _, f := range failures {
		hosts = append(hosts, f.Host)
	}
	slices.Sort(hosts)
	first := failures[0]
	return []Problem{{
		Key: FilesMissing, Severity: state.SeverityWarning, Subject: AboutService.Subject(name),
		Summary: fmt.Sprintf("%s cannot copy %s from the image of %s: %s", strings.Join(slices.Compact(hosts), ", "), first.Dir, name, first.Error),
		Hint:    "every host needs the image and space for the files; check x-ingress.files[].image_dir, Docker and the disk",
	}}
}
