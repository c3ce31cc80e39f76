package hetzner

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"

	"github.com/supervisord/supervisord/internal/cluster/pool"
)

// Create creates a server and waits until it has started. It tries each server type in every
// location before the next type. If the cluster already has the server, Create changes nothing.
func (p *Provider) Create(ctx context.Context, name string, userData []byte) error {
	return markUnauthorized(p.create(ctx, name, userData))
}

func (p *Provider) create(ctx context.Context, name string, userData []byte) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if exists, err := p.exists(ctx, name); exists || err != nil {
		return err
	}
	order, err := p.newOrder(ctx, name, userData)
	if err != nil {
		return err
	}
	var failures []string
	for _, serverType := range p.config.ServerTypes {
		for _, location := range p.config.Locations {
			order.ServerType = &hcloud.ServerType{Name: serverType}
			order.Location = &hcloud.Location{Name: location}
			tryNext, err := p.place(ctx, order)
			if err == nil {
				return nil
			}
			if !tryNext {
				return fmt.Errorf("order %s in %s from Hetzner: %w", serverType, location, err)
			}
			failures = append(failures, fmt.Sprintf("%s in %s: %v", serverType, location, hcloud.StabilizeError(err)))
		}
	}
	return fmt.Errorf("no server is available at Hetzner: %s", strings.Join(failures, "; "))
}

// exists reports whether an earlier request has created the server.
func (p *Provider) exists(ctx context.Context, name string) (bool, error) {
	server, err := p.find(ctx, name)
	if server != nil && server.Status == hcloud.ServerStatusDeleting {
		return false, fmt.Errorf("server %s at Hetzner is being deleted", name)
	}
	return server != nil, err
}

// place orders one type in one location. tryNext reports whether another combination may succeed.
// Names are unique within a project, so no sequence of orders can create two servers.
func (p *Provider) place(ctx context.Context, order hcloud.ServerCreateOpts) (tryNext bool, err error) {
	result, _, err := p.api.Server.Create(ctx, order)
	if hcloud.IsError(err, hcloud.ErrorCodeUniquenessError) {
		// The client repeats a request whose response was lost.
		if exists, err := p.exists(ctx, order.Name); exists || err != nil {
			return false, err
		}
	}
	if err != nil {
		return dependsOnCombination(err), err
	}
	if err = p.api.Action.WaitFor(ctx, result.Action); actionFailed(err) {
		// Hetzner does not bill a server whose creation has failed.
		if deleteErr := p.Delete(ctx, order.Name); deleteErr != nil {
			return false, fmt.Errorf("%w; %w", err, deleteErr)
		}
		return true, err
	} else if err != nil {
		return false, err
	}
	if err = p.api.Action.WaitFor(ctx, result.NextActions...); actionFailed(err) {
		// The server is billed even though it did not start or has no private network.
		err = fmt.Errorf("%w: %w", pool.ErrUnusable, err)
	}
	return false, err
}

func actionFailed(err error) bool {
	_, failed := errors.AsType[hcloud.ActionError](err)
	return failed
}

// dependsOnCombination reports whether the server type or the location can be the cause of an error.
func dependsOnCombination(err error) bool {
	return hcloud.IsError(err,
		hcloud.ErrorCodeResourceUnavailable, hcloud.ErrorCodePlacementError, hcloud.ErrorCodeMaintenance,
		hcloud.ErrorCodeInvalidServerType, hcloud.ErrorCodeNoSubnetAvailable,
		// A location does not offer the type.
		hcloud.ErrorCodeInvalidInput,
		// A limit on cores may still allow another type.
		hcloud.ErrorCodeResourceLimitExceeded)
}

// newOrder returns the settings of a server, except for its type and location.
func (p *Provider) newOrder(ctx context.Context, name string, userData []byte) (hcloud.ServerCreateOpts, error) {
	order := hcloud.ServerCreateOpts{
		Name:     name,
		Image:    &hcloud.Image{Name: p.config.Image},
		UserData: string(userData),
		Labels:   map[string]string{},
	}
	maps.Copy(order.Labels, p.config.Labels)
	order.Labels[ownerLabel] = p.cluster
	var err error
	if order.Networks, err = resolve(ctx, "network", p.api.Network.Get, p.config.Network); err != nil {
		return order, err
	}
	if order.SSHKeys, err = resolve(ctx, "SSH key", p.api.SSHKey.Get, p.config.SSHKeys...); err != nil {
		return order, err
	}
	firewalls, err := p.firewalls(ctx)
	for _, f := range firewalls {
		order.Firewalls = append(order.Firewalls, &hcloud.ServerCreateFirewall{Firewall: *f})
	}
	return order, err
}

// closedFirewall is the name of the firewall for pools that list none. It has no rules, so it drops all inbound
// traffic on the public interface. Hetzner's firewalls do not apply to private networks.
const closedFirewall = "supervisord-closed"

// firewalls returns the firewalls of a new server. It creates closedFirewall if necessary.
func (p *Provider) firewalls(ctx context.Context) ([]*hcloud.Firewall, error) {
	if len(p.config.Firewalls) > 0 {
		return resolve(ctx, "firewall", p.api.Firewall.Get, p.config.Firewalls...)
	}
	if found, _, err := p.api.Firewall.GetByName(ctx, closedFirewall); err != nil {
		return nil, fmt.Errorf("look up firewall %q at Hetzner: %w", closedFirewall, err)
	} else if found != nil {
		return []*hcloud.Firewall{found}, nil
	}
	// A concurrent order, or a request whose response was lost, may have created it meanwhile.
	_, _, err := p.api.Firewall.Create(ctx, hcloud.FirewallCreateOpts{Name: closedFirewall})
	if err != nil && !hcloud.IsError(err, hcloud.ErrorCodeUniquenessError) {
		return nil, fmt.Errorf("create firewall %q at Hetzner: %w", closedFirewall, err)
	}
	return resolve(ctx, "firewall", p.api.Firewall.Get, closedFirewall)
}

type resource interface {
	hcloud.Network | hcloud.SSHKey | hcloud.Firewall
}

// getter returns the resource with a name or ID, or nil.
type getter[T resource] func(ctx context.Context, name string) (*T, *hcloud.Response, error)

// resolve looks up resources, all of which must exist.
func resolve[T resource](ctx context.Context, kind string, get getter[T], names ...string) ([]*T, error) {
	var all []*T
	for _, name := range names {
		found, _, err := get(ctx, name)
		if err != nil {
			return nil, fmt.Errorf("look up %s %q at Hetzner: %w", kind, name, err)
		}
		if found == nil {
			return nil, fmt.Errorf("%s %q does not exist in the token's Hetzner project", kind, name)
		}
		all = append(all, found)
	}
	return all, nil
}
