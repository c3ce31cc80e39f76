package state

import "fmt"

// OtherDatabase is the Pair.Error of a promotion that found a database with another identifier.
const OtherDatabase = "the standby's storage has another database"

// PromotionFailed reports whether a promotion cannot finish, because the standby's data is
// missing, damaged or replaced.
func (p Pair) PromotionFailed(c Cluster) bool {
	i, _ := c.StandbyOf(p.Service)
	return p.Switch.Phase == SwitchPromoting && (p.Error == OtherDatabase || p.Broken() && i.Phase != Ready)
}

// cancelPromotion stops the standby of a failed promotion. revertPromotion does the rest.
func (ch *change) cancelPromotion(p Pair) error {
	switch _, known := ch.Hosts.Get(p.Switch.From); {
	case p.Switch.Phase != SwitchPromoting:
		return refuse("no standby of %s is being promoted", p.Service)
	case !p.PromotionFailed(ch.Cluster):
		return refuse("the promotion of the standby of %s has not failed; run supervisord databases to follow it", p.Service)
	case !known:
		return refuse("host %s, which had the primary of %s, was removed", p.Switch.From, p.Service)
	}
	p.Switch.Canceled = true
	if standby, _ := ch.StandbyOf(p.Service); standby.Active() {
		ch.drain(standby, "its promotion was canceled")
	}
	ch.putPair(p)
	return nil
}

// revertPromotion returns a service to the old primary's data. It waits until the standby's
// host has removed the container, which may accept writes on a published port.
func (ch *change) revertPromotion(p *Pair) {
	if _, known := ch.Hosts.Get(p.Switch.From); !known {
		p.Switch.Canceled = false
		return
	}
	if _, exists := ch.StandbyOf(p.Service); exists {
		return
	}
	// The new lineage keeps the standby's files from being overwritten by the next copy.
	p.Primary, p.Lineage = p.Switch.From, fmt.Sprint(ch.index)
	ch.dropStandby(p, "the promotion was canceled")
	ch.Homes = ch.Homes.Put(p.Service, Home{Service: p.Service, Host: p.Primary})
	ch.moveStorage(p.Service, p.Primary, false)
}
