package state

import "time"

// Foreign is a container of the spec's project that docker compose runs on a
// host.
type Foreign struct {
	// Container and Name are the container's ID and name in Docker.
	Container string `json:"container"`
	Name      string `json:"name"`
	Service   string `json:"service"`
}

// Adoption records that another tool created an instance's container. Labels
// cannot be changed, so this is the only record that the container is ours.
type Adoption struct {
	// Name is the container's name.
	Name string `json:"name"`
	// Restart is the container's original restart policy in Docker's syntax,
	// such as "unless-stopped" or "on-failure:5". It is restored if the
	// container is returned.
	Restart string `json:"restart,omitempty"`
	// Return means that the container is returned as it is instead of being
	// stopped.
	Return bool `json:"return,omitempty"`
}

// IsAdopted reports whether another tool created the instance's container.
func (i Instance) IsAdopted() bool { return i.Adopted.Name != "" }

// RevisionAdopted is the revision of an adopted instance that will be replaced
// with a managed container. Until then the instance has the revision of the
// active definition, so that it is not replaced automatically.
const RevisionAdopted = "adopted"

// ServiceAdoption is the adoption status of a service's unmanaged containers.
type ServiceAdoption struct {
	Service string        `json:"service"`
	State   AdoptionState `json:"state"`
	Since   time.Time     `json:"since"`
	// Gone lists the adopted containers that have since been removed and cannot
	// be returned.
	Gone []string `json:"gone,omitempty"`
}

// AdoptionState is the status of an adoption.
type AdoptionState string

// Adoption states. No new instance starts while a service is waiting or
// returned.
const (
	// AdoptionWaiting means that docker compose containers were found and no
	// operator has decided what to do with them. It ends if they disappear.
	AdoptionWaiting AdoptionState = "waiting"
	// AdoptionIgnored means that the containers are ignored.
	AdoptionIgnored AdoptionState = "ignored"
	// AdoptionAdopted means that the containers are instances.
	AdoptionAdopted AdoptionState = "adopted"
	// AdoptionFinishing means that the containers are being replaced with
	// managed ones.
	AdoptionFinishing AdoptionState = "finishing"
	// AdoptionReturned means that the containers were returned.
	AdoptionReturned AdoptionState = "returned"
)

// ForeignOf returns a service's unadopted docker compose containers in the
// spec's project, as last reported, and the names of their hosts.
func (c Cluster) ForeignOf(service string) (hosts []string, all []Foreign) {
	ours := map[string]bool{}
	for i := range c.Instances.Values() {
		if i.IsAdopted() {
			ours[i.Container] = true
		}
	}
	for h := range c.Hosts.Values() {
		if h.Surveyed != c.Spec.Project {
			continue
		}
		for _, f := range h.Foreign {
			if f.Service == service && !ours[f.Container] {
				hosts = append(hosts, h.Name)
				all = append(all, f)
			}
		}
	}
	return hosts, all
}

// Survey records a project's docker compose containers on a host. The first
// survey of a project may hold services back; see ServiceAdoption.
type Survey struct {
	Host    string    `json:"host"`
	Project string    `json:"project"`
	Foreign []Foreign `json:"foreign,omitempty"`
}

// Adopt turns containers that another tool created into instances. It adopts
// either all of them or none.
type Adopt struct {
	Containers []Adoptee `json:"containers"`
	By         string    `json:"by"`
}

// Adoptee is a container to adopt.
type Adoptee struct {
	Service   string `json:"service"`
	Host      string `json:"host"`
	Container string `json:"container"`
	Name      string `json:"name"`
	Restart   string `json:"restart,omitempty"`
	// Address is the "IP:port" for nginx to use, or empty if the service has no
	// ingress.
	Address string `json:"address,omitempty"`
}

// FinishAdoption allows the adopted instances of Services to be replaced with
// managed containers. An empty list means all services.
type FinishAdoption struct {
	Services []string `json:"services,omitempty"`
	By       string   `json:"by"`
}

// ReturnAdopted returns the adopted containers of Services unchanged. An empty
// list means all services. Unless Partly is set, it is rejected if some of the
// containers are gone.
type ReturnAdopted struct {
	Services []string `json:"services,omitempty"`
	// Own also removes the services' other instances, even if the adopted
	// containers were returned earlier.
	Own    bool   `json:"own,omitempty"`
	Partly bool   `json:"partly,omitempty"`
	By     string `json:"by"`
}

// IgnoreForeign allows waiting services to start alongside their unmanaged
// containers. An empty list means all services.
type IgnoreForeign struct {
	Services []string `json:"services,omitempty"`
	By       string   `json:"by"`
}

// Candidate is a container that might be adopted, as reported by its host. It
// appears only in responses, never in the state.
type Candidate struct {
	Adoptee
	Image string `json:"image"`
	// Differences describes how the container differs from the compose file.
	Differences []string `json:"differences,omitempty"`
	// Unhealthy is the health check's error. It is empty if the check passes or
	// there is nothing to check.
	Unhealthy string `json:"sick,omitempty"`
	// Cannot is the reason the container cannot be adopted, if any.
	Cannot string `json:"cannot,omitempty"`
	// Adopted names the instance if the container is already adopted.
	Adopted string `json:"adopted,omitempty"`
}
