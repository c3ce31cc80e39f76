package deploy

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/dbversion"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// prepared is a spec with the findings of prepare.
type prepared struct {
	spec     state.Spec
	warnings []string
	// short maps each service whose first new instance fits on no host to the reason.
	short map[string]string
}

// prepare returns the spec that a deploy commits on top of c, and all of its warnings. Deploy and
// Preview both use it, so they report the same.
func (r *Releases) prepare(ctx context.Context, c state.Cluster, d exchange.Deploy) (p prepared, err error) {
	p.spec, p.warnings, err = r.pinnedSpec(ctx, c, d)
	if err == nil {
		err = cmp.Or(r.checkPasswordFiles(ctx, c, p.spec, d), r.checkPreviewImages(ctx, c, p.spec, d))
	}
	if err != nil || changesNothing(c, p.spec, d) {
		return p, err
	}
	if d.Canary > 0 {
		p.short = plan.ShortForCanary(c, c.WithStorage(p.spec))
	} else {
		short, displaced := plan.Fit(c, c.WithStorage(p.spec))
		p.short, p.warnings = short, append(p.warnings, displacementWarnings(displaced)...)
	}
	if d.NoVersionCheck || r.Try == nil {
		p.warnings = append(p.warnings, state.PasswordWarnings(c.Spec, p.spec)...)
	}
	if !d.NoVersionCheck {
		err = r.CheckVersions(ctx, c, p.spec)
	}
	return p, err
}

// pinnedSpec returns a deploy's spec with pinned images, and the warnings about it.
func (r *Releases) pinnedSpec(ctx context.Context, c state.Cluster, d exchange.Deploy) (state.Spec, []string, error) {
	var notes []string
	d.Images, notes = r.withSharedImages(ctx, c, d)
	spec, warnings, err := r.specOf(ctx, c, d)
	if err != nil {
		return spec, nil, withNotes(err, notes)
	}
	builds := lastBuilds
	if c.Scope() != "" {
		builds = lastSideBuilds
	}
	if d.Text == "" {
		warnings = nil
	} else if kept, more := builds(c.Spec, spec, d.Images); len(kept)+len(more) > 0 {
		maps.Copy(kept, d.Images)
		d.Images = kept
		notes = append(notes, more...)
		if spec, warnings, err = r.specWithBuilds(ctx, c, d, spec); err != nil {
			return spec, nil, withNotes(err, notes)
		}
	}
	if spec, err = r.traceKeys(ctx, c, spec, d); err != nil {
		return spec, nil, err
	}
	if err := r.checkNeighbors(c, spec); err != nil {
		return spec, nil, err
	}
	warnings = slices.Concat(warnings, notes, certificateWarnings(c, spec), r.previewWarnings(c, spec), r.unwantedPulls(ctx, c, spec))
	if spec, err = r.pin(ctx, c, spec, d); err != nil {
		return spec, warnings, err
	}
	spec = c.WithSupportedBackups(withStayingServices(c, spec, d))
	if r.Unapplied != nil {
		warnings = append(warnings, r.Unapplied(ctx, spec)...)
	}
	differences, err := r.compareMounts(ctx, c, spec, d.Project)
	warnings = slices.Concat(warnings, r.erasedBySleep(spec), rebuildWarnings(spec, d), differences,
		state.ProtectionWarnings(c.Spec, spec), c.DomainWarnings(spec), dbversion.Warnings(c, spec), scheduleZones(spec, time.Now()))
	return spec, warnings, err
}

// specWithBuilds is specOf for a deploy that has gained the last builds. The other services keep their
// images from before, which a service without an image key would lose through a merge key or extends.
func (r *Releases) specWithBuilds(ctx context.Context, c state.Cluster, d exchange.Deploy, before state.Spec) (state.Spec, []string, error) {
	spec, warnings, err := r.specOf(ctx, c, d)
	images := maps.Clone(d.Images)
	for name, s := range spec.Services {
		if own := imageOf(before.Services[name]); images[name] == "" && imageOf(s) != own {
			images[name] = own
		}
	}
	if err != nil || len(images) == len(d.Images) {
		return spec, warnings, err
	}
	d.Images = images
	return r.specOf(ctx, c, d)
}

func changesNothing(c state.Cluster, spec state.Spec, d exchange.Deploy) bool {
	return spec.Same(c.Spec) || (spec.Hash == c.Spec.Hash && d.Canary > 0)
}

// builtFrom returns the name that a build with a unique tag was made for, or "" for another image.
func builtFrom(image string) string {
	at := immutable.FindStringIndex(image)
	if at == nil || strings.Contains(image, "@") {
		return ""
	}
	return image[:at[0]]
}

// withTag returns an image name with its implied tag.
func withTag(image string) string {
	if image == repository(image) {
		return image + ":latest"
	}
	return image
}

// buildOf returns a build of an image that any service of a spec runs, or "". A renamed service keeps that build.
func buildOf(spec state.Spec, image string) string {
	for _, name := range slices.Sorted(maps.Keys(spec.Services)) {
		if last := imageOf(spec.Services[name]); builtFrom(last) == image {
			return last
		}
	}
	return ""
}

func keepsBuild(service, image string) string {
	return fmt.Sprintf("%s keeps its last build, %s; add --build to build it again", service, image)
}

// lastBuilds returns the active builds for the services that would otherwise get whatever their plain
// image name means on a host. A build has only a unique tag, so that name is missing or older code.
func lastBuilds(active, spec state.Spec, given map[string]string) (images map[string]string, notes []string) {
	images = map[string]string{}
	names := slices.Sorted(maps.Keys(spec.Services))
	// builds maps each image name with a build key to its last build, or to "".
	builds := map[string]string{}
	for _, name := range names {
		s := spec.Services[name]
		last := imageOf(active.Services[name])
		image := withTag(imageOf(s))
		if builtFrom(imageOf(s)) != "" {
			// With --build --only, the services that share the image stay at their build.
			image = builtFrom(imageOf(s))
		}
		if s.HasBuild && builds[image] == "" {
			if builds[image] = ""; builtFrom(last) == image {
				builds[image] = last
			} else if last == "" {
				builds[image] = buildOf(active, image)
			}
		}
	}
	for _, name := range names {
		s := spec.Services[name]
		last := imageOf(active.Services[name])
		image := withTag(imageOf(s))
		shared, built := builds[image]
		switch {
		case !built || given[name] != "" || s.PullPolicy == "always":
			continue
		case builtFrom(last) == image:
			images[name] = last
		case last == "" && shared != "":
			images[name] = shared
		case builtFrom(last) != "" && s.HasBuild:
			notes = append(notes, fmt.Sprintf("%s runs the build %s, and gets %s, which is not built now; add --build to build it",
				name, last, imageOf(s)))
			continue
		default:
			continue
		}
		if s.HasBuild {
			notes = append(notes, keepsBuild(name, images[name]))
		}
	}
	return images, notes
}

// scheduleZones describes the schedules that use UTC although their service's TZ variable would give other times.
// Following the variable would move the runs of existing schedules.
func scheduleZones(spec state.Spec, now time.Time) (warnings []string) {
	for _, name := range slices.Sorted(maps.Keys(spec.Services)) {
		s := spec.Services[name]
		at := slices.IndexFunc(s.Container.Environment, func(pair string) bool { return strings.HasPrefix(pair, "TZ=") })
		if s.Job == nil || s.Job.Schedule == "" || s.Job.Timezone != "" || at < 0 {
			continue
		}
		zone := strings.TrimPrefix(strings.TrimPrefix(s.Container.Environment[at], "TZ="), ":")
		if next, differs := nextRunIn(s.Job.Schedule, zone, now); differs {
			warnings = append(warnings, fmt.Sprintf("services.%s.x-schedule: the schedule uses UTC, so the next run is at %s in the service's zone %s; "+
				"to use that zone, write x-schedule: {cron: %q, timezone: %[3]s}, or set timezone to UTC",
				name, next.Format("15:04 on Mon, Jan 2"), zone, s.Job.Schedule))
		}
	}
	return warnings
}

// nextRunIn returns a UTC schedule's next run in a zone, and whether that zone would change the runs in any
// season. It reports false for a zone that is unknown.
func nextRunIn(schedule, zone string, now time.Time) (next time.Time, differs bool) {
	location, unknown := time.LoadLocation(zone)
	inUTC, invalid := backup.ParseSchedule(schedule, "")
	local, unusable := backup.ParseSchedule(schedule, zone)
	if unknown != nil || invalid != nil || unusable != nil {
		return next, false
	}
	for _, after := range []time.Time{now, now.AddDate(0, 6, 0)} {
		differs = differs || !inUTC.Next(after).Equal(local.Next(after))
	}
	return inUTC.Next(now).In(location), differs
}

// traceKeys rejects a deploy whose file would replace a value that someone else has set since.
func (r *Releases) traceKeys(ctx context.Context, c state.Cluster, spec state.Spec, d exchange.Deploy) (state.Spec, error) {
	if r.Projects == nil || r.rehearsal {
		return spec, nil
	}
	var file state.Spec
	if d.Text != "" && len(d.Images) > 0 {
		// A file may be valid only once its images are set.
		if parsed, _, err := r.resolve(ctx, c, []byte(d.Text), d); err == nil {
			file = parsed
		}
	}
	flagged := map[string]string{}
	for name, s := range spec.Services {
		image, own := imageOf(s), imageOf(file.Services[name])
		switch {
		case d.Text != "" && builtFrom(image) != "" && d.Images[name] != "" && (s.HasBuild || builtFrom(image) == withTag(own)):
			flagged[name] = image
		case d.Images[name] != "" && image != own, d.Text == "" && image != imageOf(c.Spec.Services[name]):
			flagged[name] = own
		}
	}
	if d.Project == nil && d.Text != "" && d.Base == 0 {
		// A text without a project comes from a client too. Only the daemon's own edits have a base.
		d.Project = &state.Bundle{}
	}
	return r.Projects.TraceKeys(ctx, c, spec, d.Project, flagged)
}
