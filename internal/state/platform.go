package state

// SuitsFiles reports whether a service can use on one host the data files that it wrote on another.
// PostgreSQL starts on files from another CPU architecture, but some indexes then miss rows.
func (c Cluster) SuitsFiles(s Service, from, to string) bool {
	a, _ := c.Hosts.Get(from)
	b, _ := c.Hosts.Get(to)
	postgres := (s.Database != nil && s.Database.Engine == "postgres") || (s.Backup != nil && s.Backup.Engine == "postgres")
	// With the platform key, the service has the same architecture on every host.
	return !postgres || s.Container.Settings.Platform != "" || a.Platform == "" || b.Platform == "" || a.Platform == b.Platform
}
