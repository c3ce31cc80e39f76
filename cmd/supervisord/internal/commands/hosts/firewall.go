package hosts

import (
	"context"
	"fmt"
	"io"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
)

// This file prints the commands needed to open required ports that ufw
// or firewalld blocks. It never changes a rule itself.

// firewallRunner runs a program and returns its output.
type firewallRunner func(ctx context.Context, name string, args ...string) (string, error)

// firewallOnHost implements Run on this host.
func firewallOnHost(ctx context.Context, name string, args ...string) (string, error) {
	out, err := exec.CommandContext(ctx, name, args...).Output()
	return string(out), err
}

// warnOfFirewall writes the commands that open the given TCP ports. It writes nothing if
// they are already open.
func warnOfFirewall(ctx context.Context, to io.Writer, run firewallRunner, ports ...int) {
	commands := append(ufw(ctx, run, ports), firewalld(ctx, run, ports)...)
	if len(commands) == 0 {
		return
	}
	fmt.Fprintln(to, "This host's firewall blocks ports that supervisord needs. To open them, run:")
	for _, c := range commands {
		fmt.Fprintln(to, "  "+c)
	}
}

// ufwRule matches a line of "ufw status verbose": ports, protocol and profile
// name.
var ufwRule = regexp.MustCompile(`^([0-9,:]+)(/tcp)?( \(.*\))? +(ALLOW|LIMIT) IN `)

func ufw(ctx context.Context, run firewallRunner, ports []int) (commands []string) {
	status, err := run(ctx, "ufw", "status", "verbose")
	if err != nil || !strings.Contains(status, "Status: active") || strings.Contains(status, "allow (incoming)") {
		return nil
	}
	for _, port := range ports {
		open := false
		for line := range strings.Lines(status) {
			if rule := ufwRule.FindStringSubmatch(line); rule != nil && covers(rule[1], port) {
				open = true
			}
		}
		if !open {
			commands = append(commands, fmt.Sprintf("ufw allow %d/tcp", port))
		}
	}
	return commands
}

// covers reports whether a port list such as "80,443" or "7000:8000" includes
// port.
func covers(list string, port int) bool {
	for part := range strings.SplitSeq(list, ",") {
		from, to, isRange := strings.Cut(part, ":")
		if !isRange {
			to = from
		}
		low, errLow := strconv.Atoi(from)
		high, errHigh := strconv.Atoi(to)
		if errLow == nil && errHigh == nil && low <= port && port <= high {
			return true
		}
	}
	return false
}

func firewalld(ctx context.Context, run firewallRunner, ports []int) (commands []string) {
	if _, err := run(ctx, "firewall-cmd", "--state"); err != nil {
		return nil
	}
	// Rules usually refer to these two ports by service name.
	services := map[int]string{80: "http", 443: "https"}
	for _, port := range ports {
		_, err := run(ctx, "firewall-cmd", fmt.Sprintf("--query-port=%d/tcp", port))
		if service, named := services[port]; err != nil && named {
			_, err = run(ctx, "firewall-cmd", "--query-service="+service)
		}
		if err != nil {
			commands = append(commands, fmt.Sprintf("firewall-cmd --permanent --add-port=%d/tcp", port))
		}
	}
	if len(commands) > 0 {
		commands = append(commands, "firewall-cmd --reload")
	}
	// If Docker started before firewalld, its networks are not registered and
	// containers cannot reach anything outside their host.
	if _, err := run(ctx, "firewall-cmd", "--get-zone-of-interface=docker0"); err != nil {
		commands = append(commands, "systemctl restart docker   # this stops the containers, so drain a host that serves first")
	}
	return commands
}
