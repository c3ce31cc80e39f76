package state

import (
	"maps"
	"slices"
)

// LabelProject is the Docker label that names the side project of a container, network or volume.
const LabelProject = "io.supervisord.project"

// SideProject returns the side project that the spec's services belong to, or "" for the main project.
func (s Spec) SideProject() string {
	for _, service := range s.Services {
		return service.Project
	}
	return ""
}

// OwnedBy returns the volume with the label that allows the removal of a side project to delete it.
func (v Volume) OwnedBy(project string) Volume {
	if project == "" {
		return v
	}
	labels := map[string]string{}
	maps.Copy(labels, v.Labels)
	labels[LabelProject] = project
	v.Labels = labels
	return v
}

// NameOf returns the DNS name of a project's service on this network. It is the name in the
// compose file, unless the service has its qualified name there.
func (a Attachment) NameOf(project, service string) string {
	if slices.Contains(a.Aliases, service) {
		return service
	}
	return Unqualify(project, service)
}
