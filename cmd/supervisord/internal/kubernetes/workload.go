package kubernetes

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// statefulSet reports whether the service becomes a StatefulSet.
func (s *service) statefulSet() bool { return s.Stateful && !s.Once() && !s.Global }

// addWorkload adds the object that runs the service's pods.
func (s *service) addWorkload(pod Object) {
	kind := "Deployment"
	spec := obj("selector", s.selector(), "minReadySeconds", seconds(s.Update.Delay))
	if s.Autoscale == nil && !s.Global {
		// An autoscaler owns the count, which applying the manifest would reset.
		spec = append(obj("replicas", always{s.Replicas}), spec...)
	}
	switch {
	case s.Once():
		s.addJob(pod)
		return
	case s.Global:
		kind, spec = "DaemonSet", append(spec, obj("updateStrategy", s.strategy())...)
	case s.statefulSet():
		kind = "StatefulSet"
		spec = append(spec, obj("serviceName", s.name)...)
	default:
		// The deadline must exceed minReadySeconds.
		deadline := max(10*time.Minute, 2*s.StartTimeout()) + s.Update.Delay
		spec = append(spec, obj("strategy", s.strategy(), "progressDeadlineSeconds", when(deadline > 10*time.Minute, seconds(deadline)))...)
	}
	if s.Worker() && s.Replicas <= 1 {
		s.note("restart", `Kubernetes restarts the container even if it exits with code 0; if it is a one-shot command, set restart: "no" and export again`)
	}
	s.add("apps/v1", kind, s.metadata(), obj("spec", append(spec, obj("template", pod)...)))
}

// strategy returns the rolling update settings.
func (s *service) strategy() Object {
	surge := max(1, s.Update.Parallelism)
	unavailable := 0
	if s.Update.StopFirst || s.Alone() || s.Placement.MaxPerHost == 1 || s.onNetwork("host") {
		surge, unavailable = unavailable, surge
	}
	return obj("type", "RollingUpdate", "rollingUpdate", obj("maxSurge", always{surge}, "maxUnavailable", always{unavailable}))
}

func (s *service) addJob(pod Object) {
	job := obj("spec", obj("backoffLimit", always{max(0, s.Job.Attempts-1)}, "activeDeadlineSeconds", seconds(s.Job.Timeout), "template", pod))
	if s.Global {
		s.note("deploy.mode", "a Job runs on one node, not on every node")
	}
	if s.Job.Schedule == "" {
		s.note("", "a Job runs once; delete it before you apply each release, or make it a hook of your deployment tool")
		s.add("batch/v1", "Job", s.metadata(), job)
		return
	}
	schedule, exact := cronOf(s.Job.Schedule)
	if !exact {
		s.note("x-schedule", "a CronJob cannot express the schedule, so it is suspended; correct its schedule and resume it")
	}
	s.add("batch/v1", "CronJob", s.metadata(), obj("spec", obj(
		"schedule", s.text("x-schedule", schedule), "timeZone", s.text("x-schedule", cmp.Or(s.Job.Timezone, "Etc/UTC")),
		"suspend", !exact, "concurrencyPolicy", "Forbid", "jobTemplate", job,
	)))
}

// cronOf returns a schedule in the syntax of a CronJob, and reports whether it
// has the same meaning there.
func cronOf(schedule string) (cron string, exact bool) {
	fields := strings.Fields(schedule)
	if len(fields) == 2 && fields[0] == "@every" {
		every, err := time.ParseDuration(fields[1])
		switch {
		case err != nil || every <= 0:
		case every < time.Hour && every%time.Minute == 0 && time.Hour%every == 0:
			return fmt.Sprintf("*/%d * * * *", every/time.Minute), true
		case every%time.Hour == 0 && 24*time.Hour%every == 0:
			return fmt.Sprintf("0 */%d * * *", every/time.Hour), true
		}
		return "@daily", false
	}
	if len(fields) != 5 {
		return strings.Join(fields, " "), true
	}
	// A CronJob accepts only 0 for Sunday.
	days := strings.Split(fields[4], ",")
	for n, day := range days {
		days[n] = withoutSeven(day)
	}
	fields[4] = strings.Join(days, ",")
	// If both days are restricted, a CronJob runs on either, even if one is "*/n".
	both := []string{fields[2], fields[4]}
	stepped := slices.ContainsFunc(both, func(f string) bool { return strings.HasPrefix(f, "*/") })
	return strings.Join(fields, " "), !stepped || slices.Contains(both, "*") || slices.Contains(both, "?")
}

// withoutSeven rewrites a weekday, or a range of weekdays with an optional step, so that Sunday is 0.
func withoutSeven(days string) string {
	span, step, stepped := strings.Cut(days, "/")
	from, isRange := strings.CutSuffix(span, "-7")
	switch {
	case from == "7":
		return "0"
	case !isRange:
		return days
	case !stepped:
		return from + "-6,0"
	}
	first, err := strconv.Atoi(from)
	if err != nil {
		first = slices.Index([]string{"sun", "mon", "tue", "wed", "thu", "fri", "sat"}, strings.ToLower(from))
	}
	if every, err := strconv.Atoi(step); err == nil && every > 0 && (7-first)%every == 0 {
		return from + "-6/" + step + ",0"
	}
	return from + "-6/" + step
}
