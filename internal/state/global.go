package state

// Eligible reports whether a host should run an instance of a global service.
func (s Service) Eligible(h Host) bool {
	_, against := s.Placement.Against(h)
	return h.Name != "" && !h.IsLost() && !h.Draining && !against && !h.HasLeftover(s.Project)
}

// EligibleHosts returns the sorted names of the hosts that should run an instance
// of a global service.
func (c Cluster) EligibleHosts(s Service) (names []string) {
	for h := range c.Hosts.Values() {
		if s.Eligible(h) {
			names = append(names, h.Name)
		}
	}
	return names
}

// followHosts keeps the desired counts of global services equal to their numbers
// of eligible hosts after cmd has been applied.
func (ch *change) followHosts(cmd Command) {
	switch cmd.(type) {
	case RegisterHost, LoseHost, HostReturned, DrainHost, RemoveHost, Hold, DrainMachine, ResumeMachine, DeleteMachine,
		AdvanceMaintenance, AnnounceReboot, ReportBoot:
		ch.countGlobalInstances()
	}
}

func (ch *change) countGlobalInstances() {
	for name, s := range ch.Services() {
		if !s.Global {
			continue
		}
		scale, known := ch.Scales.Get(name)
		if n := len(ch.EligibleHosts(s)); known && n != scale.Desired {
			scale.Desired = n
			ch.Scales = ch.Scales.Put(name, scale)
		}
	}
}

// workingHosts returns the number of eligible hosts on which a global service has
// a working instance.
func (c Cluster) workingHosts(s Service) int {
	hosts := map[string]bool{}
	for i := range c.Replicas(s.Name) {
		if h, _ := c.Hosts.Get(i.Host); i.Phase == Ready && i.Unhealthy == "" && s.Eligible(h) {
			hosts[i.Host] = true
		}
	}
	return len(hosts)
}
