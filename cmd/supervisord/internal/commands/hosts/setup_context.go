package hosts

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/remote"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/setup"
)

// savedContext returns the context that setup writes. It has only a name if it does not exist yet.
func (f *setupFlags) savedContext() (saved remote.Context, err error) {
	f.To.DropImpliedContext()
	name := f.To.Context()
	if name == "" {
		if f.To.Remote() {
			return saved, cli.Usage(errors.New("pass the hosts as arguments, without --url or SUPERVISORD_URL"))
		}
		if name, err = cli.DirectoryContext(); err != nil {
			return saved, err
		}
	}
	if err := cli.CheckContextName(name); err != nil {
		return saved, err
	}
	all, err := f.Contexts()
	saved, _ = all.Get(name)
	saved.Name = name
	return saved, err
}

func setupAddresses(urls []string, saved remote.Context) (all []remote.Address, err error) {
	if len(urls) == 0 {
		urls = saved.Hosts
	}
	if len(urls) == 0 {
		return nil, fmt.Errorf("expected at least one ssh://USER@HOST, because context %s does not exist", saved.Name)
	}
	for _, url := range urls {
		if !strings.Contains(url, "://") {
			url = "ssh://" + url
		}
		a, err := remote.Parse(url)
		if err != nil {
			return nil, err
		}
		all = append(all, a)
	}
	return all, nil
}

// contextAfter returns the context once a plan is carried out, without the cluster's ID. It does not let
// a context switch to another cluster, unless that cluster is rebuilt on the same hosts.
func contextAfter(plan *setup.Plan, saved remote.Context) (remote.Context, error) {
	next := remote.Context{Name: saved.Name}
	for _, h := range plan.Hosts {
		next.Hosts = append(next.Hosts, h.URL)
	}
	others := slices.DeleteFunc(slices.Clone(saved.Hosts), func(url string) bool { return slices.Contains(next.Hosts, url) })
	sameCluster := saved.Cluster != "" && saved.Cluster == plan.First.Cluster
	if len(others) > 0 && !sameCluster {
		return next, cli.Refused(
			fmt.Sprintf("context %s is another cluster, on %s; nothing was changed", saved.Name, strings.Join(others, " ")),
			"to add hosts, list them with those; for a second cluster, pass --context NAME; if the cluster is gone, run supervisord context remove "+saved.Name)
	}
	if len(plan.Unlisted) > 0 || plan.First.Status == nil {
		next.Hosts = append(next.Hosts, others...)
	}
	return next, nil
}
