package supervisor

import (
	"path/filepath"

	"github.com/supervisord/supervisord/supervisor/engine/relays"
	"github.com/supervisord/supervisord/supervisor/internal/postgres/pitr"
)

// archiverOptions returns the options of the component that archives the WAL of databases.
func (s *Supervisor) archiverOptions(e *relays.Engine) *pitr.Options {
	dir := filepath.Join(s.options.StateDir, "wal")
	return &pitr.Options{Engine: e.Sidecars(dir), Root: dir}
}

// assembleArchiver creates the component that archives the WAL of databases. It uses the
// tunnels, the task runner and the cluster key.
func (n *Node) assembleArchiver(p Parts) {
	if p.archiver == nil {
		return
	}
	o := *p.archiver
	o.Host, o.Cluster, o.Log = p.Self.Name, n.cluster, p.Logger.With("part", "archiver")
	o.Containers, o.FetchImage, o.Target, o.Signer = n.tasks.Containers, n.tasks.FetchImage, n.tasks.Target, n.tasks.Signer
	o.SocketDir, o.Derive, o.Machine = n.tunnels.Dir, n.certs.Derive, n.tasks.Machine
	n.archiver = pitr.New(o)
	n.addLoop(n.archiver.Run)
}
