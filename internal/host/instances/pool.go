package instances

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
)

const (
	// A log that was imported from another host has the file name HOST+SERIES@CONTAINER.
	hostSeparator = "+"
	// maxExport leaves room for the archive's headers.
	maxExport = 2 * maxSavedTotal
	// importedTimeout is the timeout for reading an imported log from another host.
	importedTimeout = 5 * time.Second
)

// originalName returns the name under which a saved log was encrypted.
func originalName(file string) string { return file[strings.Index(file, hostSeparator)+1:] }

// departed reports whether host was a pool host and has left the cluster.
func departed(c state.Cluster, host string) bool {
	_, member := c.Hosts.Get(host)
	return !member && c.OwnsMachine(host)
}

// importPrefix returns the prefix of a host's files, which is empty unless they were imported.
func (l Local) importPrefix(host string) string {
	if l.Cluster == nil {
		return ""
	}
	if c, _ := l.Cluster.Current(); !departed(c, host) {
		return ""
	}
	return host + hostSeparator
}

// ExportLogs writes this host's saved logs for [SavedLogs.Import]. It includes the logs of the
// exited instances that still have a container. All hosts have the key, so the logs stay encrypted.
func (a All) ExportLogs(ctx context.Context, to io.Writer) error {
	c, _ := a.Cluster.Current()
	for _, i := range c.OnHost(a.Host) {
		if i.Container == "" || (i.Phase != state.Done && i.Phase != state.Failed) {
			continue
		}
		// The container may be gone, or its logging driver may not support reading.
		if err := a.Saved.save(ctx, seriesOf(i.Name, i.Phase == state.Failed), i.Container); err != nil {
			a.Log.WarnContext(ctx, "cannot save the log of an instance", "instance", i.Name, "err", err)
		}
	}
	return a.Saved.export(to)
}

func (s *SavedLogs) export(to io.Writer) error {
	s.mu.Lock()
	files, err := s.list("")
	s.mu.Unlock()
	if err != nil {
		return err
	}
	archive := tar.NewWriter(to)
	for _, f := range files {
		content, err := os.ReadFile(filepath.Join(s.Dir, f.Name()))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err == nil {
			// Only PAX has times that are precise enough to order the files.
			header := tar.Header{Name: f.Name(), Size: int64(len(content)), ModTime: f.ModTime(), Format: tar.FormatPAX}
			err = archive.WriteHeader(&header)
		}
		if err == nil {
			_, err = archive.Write(content)
		}
		if err != nil {
			return fmt.Errorf("export the saved log %s: %w", f.Name(), err)
		}
	}
	return archive.Close()
}

// Import stores the logs that a pool host has exported. They count toward this host's limits.
// Importing the same logs again changes nothing.
func (s *SavedLogs) Import(host string, from io.Reader) error {
	archive := tar.NewReader(io.LimitReader(from, maxExport))
	var err error
	for err == nil {
		err = s.importNext(host, archive)
	}
	if errors.Is(err, io.EOF) {
		err = nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return errors.Join(err, s.prune())
}

func (s *SavedLogs) importNext(host string, archive *tar.Reader) error {
	header, err := archive.Next()
	if err != nil {
		return err
	}
	name := host + hostSeparator + header.Name
	if name != filepath.Base(name) || header.Size > 2*maxSavedBytes {
		return fmt.Errorf("%q with %d bytes is not a saved log", header.Name, header.Size)
	}
	content, err := io.ReadAll(archive)
	if err != nil {
		return fmt.Errorf("read the saved log %s: %w", header.Name, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.store(name, content, header.ModTime)
}

// importedLog writes a saved log of a former pool host. The log is on the host that was the
// leader when the pool host left.
func (a All) importedLog(ctx context.Context, c state.Cluster, q exchange.LogQuery, out io.Writer) error {
	if q.Nginx != "" {
		return fmt.Errorf("host %s was deleted with its nginx logs", q.Host)
	}
	var errs []error
	for _, h := range c.PermanentHosts() {
		if h.IsLost() {
			continue
		}
		var text bytes.Buffer
		err := a.importedLogOn(ctx, h, q, &text)
		if text.Len() > 0 {
			_, writeErr := text.WriteTo(out)
			return errors.Join(err, writeErr)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

func (a All) importedLogOn(ctx context.Context, h state.Host, q exchange.LogQuery, out io.Writer) error {
	ctx, cancel := context.WithTimeout(ctx, importedTimeout)
	defer cancel()
	if _, remote := a.remoteHost(h.Name); remote {
		return a.Peers.Logs(ctx, h.Peer, q, out, out)
	}
	return a.Local.Logs(ctx, q, out, out)
}
