package tunnel

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/supervisord/supervisord/internal/helper/relay"
	"github.com/supervisord/supervisord/internal/state"
)

// linkLenders makes the sockets of the taps appear in the gateway's directory, and removes those of earlier taps.
// A mount would need new containers, and therefore interrupt their connections. Without a link, the gateway
// reaches the tap through TCP.
func (t *Tunnels) linkLenders(c state.Cluster, sockets []string) error {
	if t.GatewayDir == nil {
		return nil
	}
	dir := t.GatewayDir(c)
	entries, err := os.ReadDir(dir)
	errs := []error{err}
	for _, e := range entries {
		if isLender, _ := filepath.Match("tap-*.sock", e.Name()); isLender && !slices.Contains(sockets, e.Name()) {
			errs = append(errs, os.Remove(filepath.Join(dir, e.Name())))
		}
	}
	for _, name := range sockets {
		errs = append(errs, relink(t.Dir(name), filepath.Join(dir, name)))
	}
	// The gateway or a tap may not have started yet.
	return errors.Join(slices.DeleteFunc(errs, func(err error) bool { return errors.Is(err, fs.ErrNotExist) })...)
}

// relink makes link a hard link to a file.
func relink(file, link string) error {
	wanted, err := os.Stat(file)
	if err != nil {
		return err
	}
	if found, err := os.Stat(link); err == nil {
		if os.SameFile(wanted, found) {
			return nil
		}
		if err := os.Remove(link); err != nil {
			return err
		}
	}
	return os.Link(file, link)
}

// lendersOf returns the names of the sockets on which the taps of a host lend connections to its gateway.
func lendersOf(wanted []Tunnel, host string) (names []string) {
	for _, i := range Served(wanted, host) {
		names = append(names, relay.LenderSocket(i.ID))
	}
	return names
}
