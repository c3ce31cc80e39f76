package setup

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/supervisord/supervisord/supervisor/api"
)

// Runner carries out a plan.
type Runner struct {
	Plan  *Plan
	Files Files
	// Timeout limits each wait for a healthy cluster, unless it is 0.
	Timeout time.Duration
	// Report shows progress. It is never called concurrently.
	Report func(h *Host, text string)
	// Renew replaces a host's outdated helper containers.
	Renew func(context.Context, *Host) (api.HelperRenewal, error)

	// keys holds the hosts' public WireGuard keys.
	keys      map[*Host]string
	reporting sync.Mutex
	// inviting makes the joining hosts take turns on the first host, whose sshd limits its sessions.
	inviting sync.Mutex
}

func (r *Runner) report(h *Host, text string) {
	r.reporting.Lock()
	defer r.reporting.Unlock()
	r.Report(h, text)
}

// Run runs the steps, and stops at the first that fails.
func (r *Runner) Run(ctx context.Context) error {
	r.keys = map[*Host]string{}
	for rest := r.Plan.Steps; len(rest) > 0; {
		steps := nextBatch(rest)
		rest = rest[len(steps):]
		failures := make([]error, len(steps))
		var running sync.WaitGroup
		for n, s := range steps {
			if caution := r.Plan.Caution(s); caution != "" {
				r.report(s.Host, caution)
			}
			r.report(s.Host, r.Plan.Describe(s))
			running.Go(func() { failures[n] = r.run(ctx, s) })
		}
		running.Wait()
		if err := errors.Join(failures...); err != nil {
			return err
		}
	}
	return nil
}

// nextBatch returns the first steps that can run concurrently, because they disturb no running cluster.
func nextBatch(steps []Step) []Step {
	action := steps[0].Action
	concurrent := slices.Contains([]Action{Prepare, Send, Validate, GrantAccess, OpenFirewall, Install, Join, Confirm}, action)
	n := 1
	for concurrent && n < len(steps) && steps[n].Action == action {
		n++
	}
	return steps[:n]
}

func (r *Runner) run(ctx context.Context, s Step) error {
	err := map[Action]func(context.Context, *Host) error{
		Prepare:      r.prepare,
		Send:         r.send,
		Validate:     func(ctx context.Context, h *Host) error { return h.change(ctx, "validate", nil) },
		GrantAccess:  func(ctx context.Context, h *Host) error { return h.change(ctx, "grant_access", nil) },
		OpenFirewall: r.openFirewall,
		CreateKey:    r.createKey,
		StartTunnel:  r.startTunnel,
		TestTunnel:   r.testTunnel,
		Install:      r.install,
		Verify:       r.verify,
		Upgrade:      func(ctx context.Context, h *Host) error { return r.restart(ctx, h, r.install) },
		Advertise:    func(ctx context.Context, h *Host) error { return r.restart(ctx, h, r.advertise) },
		Join:         r.join,
		Confirm:      r.confirm,
		RenewHelpers: r.renewHelpers,
	}[s.Action](ctx, s.Host)
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return &Failure{URL: s.Host.URL, Cause: ctx.Err(), Next: "repeat this command to continue"}
	}
	return &Failure{URL: s.Host.URL, Cause: fmt.Errorf("%s: %w", r.Plan.Describe(s), err), Next: remedy(s)}
}

func (r *Runner) prepare(ctx context.Context, h *Host) error {
	return h.change(ctx, "prepare", variables{"shared_settings": strings.Join(r.Plan.First.Settings, "\n")})
}

func (r *Runner) send(ctx context.Context, h *Host) error {
	f := r.Files[kindOf(h)]
	out, err := h.call(ctx, "receive", variables{"checksum": f.checksum}, bytes.NewReader(f.compressed))
	if err != nil {
		return err
	}
	var received struct{ Version string }
	if err := json.Unmarshal([]byte(out), &received); err != nil {
		return fmt.Errorf("read the binary's version: %w", err)
	}
	if !sameVersion(received.Version, r.Plan.Version) {
		return fmt.Errorf("the file has version %s", received.Version)
	}
	return nil
}

// publicPorts returns the ports to open to everyone. On a host in service, the user may have closed some.
func (p *Plan) publicPorts(h *Host) (ports []string) {
	if isNew(h) {
		ports = append(ports, "80/tcp", "443/tcp")
	}
	if p.WireGuard {
		ports = append(ports, fmt.Sprintf("%d/udp", tunnelPort))
	}
	return ports
}

func (r *Runner) openFirewall(ctx context.Context, h *Host) error {
	var sources []string
	for _, peer := range r.Plan.peersOf(h) {
		sources = append(sources, peer.Addr().String())
	}
	return h.change(ctx, "open_"+h.Firewall, variables{"ports": strings.Join(r.Plan.publicPorts(h), " "), "sources": strings.Join(sources, " ")})
}

// closeFirewall removes the rules for former members. It must follow all moves to other addresses.
func (r *Runner) closeFirewall(ctx context.Context, h *Host) error {
	if h.Firewall == "" {
		return nil
	}
	status, err := h.query[api.Status](ctx, "report_status", nil)
	if err != nil {
		return err
	}
	var members []string
	for _, peer := range r.Plan.peersOf(h) {
		members = append(members, peer.Addr().String())
	}
	for _, member := range status.Hosts {
		if peer, err := netip.ParseAddrPort(member.Peer); err == nil {
			members = append(members, peer.Addr().String())
		}
		members = append(members, member.Address)
	}
	return h.change(ctx, "close_"+h.Firewall, variables{"members": strings.Join(members, " ")})
}

func (r *Runner) install(ctx context.Context, h *Host) error {
	v := variables{"flags": "", "copy_state": ""}
	// Otherwise init or join starts the daemon.
	if (h.established() || r.Plan.alone()) && !r.Plan.advertises(h) {
		v["flags"] += " --now"
	}
	if h.OwnNginx {
		v["flags"] += " --no-nginx"
	}
	if r.Plan.copiesState(h) {
		v["copy_state"] = "yes"
	}
	return h.change(ctx, "install_daemon", v)
}

func (r *Runner) advertise(ctx context.Context, h *Host) error {
	return h.change(ctx, "advertise", variables{"address": r.Plan.Addresses[h].String()})
}

func (r *Runner) join(ctx context.Context, h *Host) error {
	first := r.Plan.First
	var invitation struct{ Token string }
	// The first host may have just started.
	err := r.await(ctx, h, r.Timeout, 0, func(ctx context.Context) (err error) {
		r.inviting.Lock()
		defer r.inviting.Unlock()
		invitation, err = first.query[struct{ Token string }](ctx, "create_token", nil)
		return err
	})
	if err != nil {
		return fmt.Errorf("create a token on %s: %w", first.Name, err)
	}
	return h.change(ctx, "join_cluster", variables{
		"token": invitation.Token, "peer": r.Plan.Addresses[first].String(), "address": r.Plan.Addresses[h].String(),
	})
}

func (r *Runner) confirm(ctx context.Context, h *Host) error {
	err := r.await(ctx, h, r.Timeout, 0, func(ctx context.Context) error {
		status, err := h.query[api.Status](ctx, "report_status", nil)
		if err != nil {
			return err
		}
		return errors.Join(checkVersion(status, r.Plan.Version), checkHost(status), checkClosed(status))
	})
	if err != nil {
		return err
	}
	if err := r.closeFirewall(ctx, h); err != nil {
		return err
	}
	var peers []string
	for _, peer := range r.Plan.peersOf(h) {
		peers = append(peers, fmt.Sprintf("%s/%d", peer.Addr(), peer.Port()))
	}
	_, err = h.call(ctx, "test_ports; clean_up", variables{"peers": strings.Join(peers, " ")}, nil)
	return err
}

func (r *Runner) renewHelpers(ctx context.Context, h *Host) error {
	renewal, err := r.Renew(ctx, h)
	if len(renewal.Replaced) > 0 {
		r.report(h, "replaced "+strings.Join(renewal.Replaced, ", "))
	}
	if len(renewal.Kept) > 0 {
		r.report(h, "in use, and outdated until the next drain or reboot: "+strings.Join(renewal.Kept, ", "))
	}
	return err
}
