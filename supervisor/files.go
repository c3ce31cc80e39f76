package supervisor

import (
	"context"
	"net/http"
	"path/filepath"
	"sync"

	"github.com/supervisord/supervisord/internal/base/diskspace"
	"github.com/supervisord/supervisord/internal/decide/imagefiles"
	"github.com/supervisord/supervisord/internal/ingress/files"
	"github.com/supervisord/supervisord/internal/ingress/fileserver"
	"github.com/supervisord/supervisord/lbconfig/nginx"
)

// fileSocket returns the path of the file server's socket. It is in nginx's directory, which nginx has in a container too.
func (s *Daemon) fileSocket() string { return filepath.Join(s.options.Nginx.Dir, "server", "socket") }

// copierOptions returns the options of the component that copies files out of images.
func (s *Daemon) copierOptions() *files.CopierOptions {
	var oneAtATime sync.Mutex
	refresh := func(ctx context.Context, r imagefiles.Refresh) error {
		oneAtATime.Lock()
		defer oneAtATime.Unlock()
		kept, err := s.data.Refresh(ctx, r)
		if len(kept) > 0 {
			s.options.Log.InfoContext(ctx, "a volume keeps the application's version of files in the new image", "volume", r.Volume, "files", kept)
		}
		return err
	}
	return &files.CopierOptions{
		Disk: files.Store{Root: filepath.Join(s.options.Nginx.Dir, "files"), Measure: diskspace.Measure},
		Read: s.engine.ReadImageTree, Refresh: refresh, FileServer: s.fileSocket(),
	}
}

// newFileServer returns the server for the files that nginx cannot read.
func (s *Daemon) newFileServer() *fileserver.Server {
	o := s.options
	server := &fileserver.Server{
		Host: o.Host, Cluster: s.routingState(), Log: o.Log.With("part", "files"), VolumePath: s.volumePaths(),
		Types: sync.OnceValue(func() map[string]string { return nginx.Types(o.Nginx.Conf, o.Nginx.Dir) }),
	}
	if s.wire != nil {
		server.Peers = fileserver.Transport(s.wire.Client().Transport.(*http.Transport))
	}
	return server
}

// volumePaths returns fileserver.Server.VolumePath. It asks Docker once for each volume, so that requests neither
// load Docker nor depend on it.
func (s *Daemon) volumePaths() func(context.Context, string) (string, error) {
	var mu sync.Mutex
	known := map[string]string{}
	return func(ctx context.Context, volume string) (dir string, err error) {
		mu.Lock()
		dir = known[volume]
		mu.Unlock()
		if dir != "" {
			return dir, nil
		}
		dir, _, err = s.engine.VolumePath(ctx, volume)
		mu.Lock()
		defer mu.Unlock()
		known[volume] = dir
		return dir, err
	}
}

// serveFiles runs the file server. Without it, nginx still serves the files that it can read.
func (s *Daemon) serveFiles(ctx context.Context) error {
	l, err := fileserver.Listen(s.fileSocket())
	if err != nil {
		s.options.Log.ErrorContext(ctx, "cannot serve files from volumes and from other hosts", "err", err)
		return nil
	}
	return s.files.Serve(ctx, l)
}
