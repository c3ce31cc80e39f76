package state

import "fmt"

// OtherDatabase is the Pair.Error of a promotion that found a database with another identifier.
const OtherDatabase = "the standby's storage has another database"

// PromotionFailed reports whether a promotion cannot finish, because the standby's data is
// missing, damaged or replaced, or because the daemon cannot query it.
func (p Pair) PromotionFailed(c Cluster) bool {
	i, _ := c.StandbyOf(p.Service)
	unusable := p.LastFault() == FaultOtherDatabase || p.Standby.Unfit != "" || (p.Broken() && i.Phase != Ready)
	return p.Switch.Phase == SwitchPromoting && unusable
}

// cancelPromotion stops the standby of a failed promotion. revertPromotion does the rest.
func (ch *change) cancelPromotion(p Pair) error {
	switch {
	case p.Switch.Phase != SwitchPromoting:
		return refuse("no standby of %s is being promoted", p.Service)
	case !p.PromotionFailed(ch.Cluster):
		return refuse("the promotion of the standby of %s has not failed; run supervisord databases to follow it", p.Service)
	}
	p.Switch.Canceled = true
	if standby, _ := ch.StandbyOf(p.Service); standby.Active() {
		ch.drain(standby, "its promotion was canceled")
	}
	ch.putPair(p)
	return nil
}

// revertPromotion returns a service to the old primary's data. If that host was removed, the
// service stays where it is, and a backup can be restored there. revertPromotion waits until the
// standby's host has removed the container, which may accept writes on a published port.
func (ch *change) revertPromotion(p *Pair) {
	const why = "the promotion was canceled"
	if _, exists := ch.StandbyOf(p.Service); exists {
		return
	}
	if _, known := ch.Hosts.Get(p.Switch.From); known {
		ch.failRestore(*p, why)
		p.Primary = p.Switch.From
		ch.Homes = ch.Homes.Put(p.Service, Home{Service: p.Service, Host: p.Primary})
		ch.moveStorage(p.Service, p.Primary, false)
	}
	// The new lineage keeps the standby's files from being overwritten by the next copy.
	p.Lineage = fmt.Sprint(ch.index)
	ch.dropStandby(p, why)
}

// promotedFrom returns a service whose old primary is on a host while its standby is being
// promoted, or "". That data is needed again if the promotion fails.
func (c Cluster) promotedFrom(host string) string {
	for p := range c.Pairs.Values() {
		if p.Switch.Phase == SwitchPromoting && p.Switch.From == host {
			return p.Service
		}
	}
	return ""
}
