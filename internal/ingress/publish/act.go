package publish

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/base/program"
	"github.com/supervisord/supervisord/internal/ingress/dnszone"
	"github.com/supervisord/supervisord/internal/state"
)

// moveIP runs the operator's program.
func moveIP(ctx context.Context, argv []string, to state.Host) error {
	if out, err := program.Run(ctx, slices.Concat(argv, []string{to.Name, to.Address})); err != nil {
		return &hookError{fmt.Errorf("%s could not move the address to %s: %w", argv[0], to.Name, err), out}
	}
	return nil
}

// hookError is a failure of the operator's program. The output is kept out of the
// message, which is replicated, because it may contain credentials.
type hookError struct {
	error
	output string
}

// syncRecords makes the records of all names list the wanted addresses, and reads them
// back. It adds before it deletes, so that no name is ever without an address.
func syncRecords(ctx context.Context, z *dnszone.Zone, a state.PublicAddress, wanted, owned []netip.Addr) error {
	all, err := pending(ctx, z, a, wanted, owned)
	if err != nil {
		return err
	}
	// One name's conflict, such as a CNAME, must not hold up the others.
	var errs []error
	changed := false
	for _, c := range all {
		changed = changed || len(c.add)+len(c.remove) > 0
		err := z.Add(ctx, c.records(c.add, a.TTL)...)
		if err == nil {
			err = z.Delete(ctx, c.records(c.remove, a.TTL)...)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", c.domain, err))
		}
	}
	if len(errs) > 0 {
		return errors.Join(errs...)
	}
	if changed {
		if all, err = pending(ctx, z, a, wanted, owned); err != nil {
			return err
		}
	}
	for _, c := range all {
		errs = append(errs, c.unconfirmed())
	}
	return errors.Join(errs...)
}

// change is what remains to be done to one name.
type change struct {
	domain             string
	add, remove, stale []netip.Addr
}

// pending reads the zone and returns the change for each name.
func pending(ctx context.Context, z *dnszone.Zone, a state.PublicAddress, wanted, owned []netip.Addr) ([]change, error) {
	published, err := z.Addresses(ctx)
	if err != nil {
		return nil, err
	}
	var all []change
	for _, domain := range a.Names {
		c := change{domain: domain}
		c.add, c.remove, c.stale = difference(published[domain], wanted, owned)
		all = append(all, c)
	}
	return all, nil
}

func (c change) records(ips []netip.Addr, ttl time.Duration) []dnszone.Record {
	var all []dnszone.Record
	for _, ip := range ips {
		all = append(all, dnszone.Record{Domain: c.domain, IP: ip, TTL: ttl})
	}
	return all
}

// unconfirmed returns an error if the name does not have the wanted records.
func (c change) unconfirmed() error {
	switch {
	case len(c.add) > 0:
		return fmt.Errorf("%s lacks %s although the update was accepted; check whether the name has a CNAME record", c.domain, c.add[0])
	case len(c.remove) > 0:
		return fmt.Errorf("%s still has %s although its deletion was accepted", c.domain, c.remove[0])
	case len(c.stale) > 0:
		return fmt.Errorf("%s still has %s because no healthy host has an address of that IP version", c.domain, c.stale[0])
	}
	return nil
}
