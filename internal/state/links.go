package state

import "slices"

// ReportLinks sets a host's BrokenLinks.
type ReportLinks struct {
	Host   string   `json:"host"`
	Broken []string `json:"broken,omitempty"`
}

func (cmd ReportLinks) apply(ch *change) error {
	h, err := ch.host(cmd.Host)
	if err != nil {
		return err
	}
	h.BrokenLinks = slices.Clone(cmd.Broken)
	ch.Hosts = ch.Hosts.Put(h.Name, h)
	return nil
}
