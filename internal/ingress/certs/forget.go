package certs

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"

	"github.com/supervisord/supervisord/internal/cluster/follow"
)

// forgetRemoved releases the files of hostnames that have neither a certificate nor a retained
// revision. Without it, every preview would leave a private key on every host. It does nothing
// until the host has caught up.
func (k *Certifier) forgetRemoved() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	c, current := follow.State(k.cluster)
	if !current || c.ProjectChanges == 0 {
		return nil
	}
	kept := map[string]bool{}
	for name := range c.CertificateNames() {
		kept[safe(name)] = true
	}
	for name := range c.Certificates.All() {
		kept[safe(name)] = true
	}
	maps.DeleteFunc(k.served, func(name string, _ served) bool { return !kept[safe(name)] })
	links, err := filepath.Glob(filepath.Join(k.files.dir, lastPrefix+"*"))
	for _, link := range links {
		if !kept[strings.TrimPrefix(filepath.Base(link), lastPrefix)] {
			err = errors.Join(err, os.Remove(link))
		}
	}
	if err != nil {
		return fmt.Errorf("forget the certificates of removed hostnames: %w", err)
	}
	return nil
}
