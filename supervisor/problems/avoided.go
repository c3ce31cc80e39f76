package problems

import (
	"fmt"

	"github.com/supervisord/supervisord/supervisor/internal/about"
	"github.com/supervisord/supervisord/supervisor/state"
)

// InstancesAvoided means that nginx avoids some ready instances, because their requests fail, hang or are slow.
const InstancesAvoided Key = "instances_avoided"

func avoidedInstances(v View, name string) []Problem {
	var avoided []state.Instance
	for i := range v.Cluster.Of(name) {
		if i.Avoided != "" && i.Unhealthy == "" && !v.Cluster.OnLostHost(i) {
			avoided = append(avoided, i)
		}
	}
	if len(avoided) == 0 {
		return nil
	}
	first := avoided[0]
	return []Problem{{
		Key: InstancesAvoided, Severity: state.SeverityWarning, Subject: about.Service.Subject(name),
		Summary: fmt.Sprintf("nginx avoids %s of %s: %s %s", instances(len(avoided)), name, first.Name, first.Avoided.Phrase()),
		Hint:    "supervisord logs " + first.Name,
	}}
}
