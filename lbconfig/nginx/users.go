package nginx

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/supervisord/supervisord/lbconfig"
)

// usersMode is the mode of an htpasswd file, which nginx's workers read at each request.
const usersMode fs.FileMode = 0o640

func isUsersFile(name string) bool { return filepath.Ext(name) == ".users" }

// workerGroup is the group of nginx's workers. names is nil until the ID has been looked up.
type workerGroup struct {
	names []string
	id    int
}

// workerGroupNames returns the names that the workers' group may have, in nginx's order of preference.
func (m mainConf) workerGroupNames() []string {
	for words := range inBlock(m.file, m.root) {
		// Without a group, nginx uses the group that has the user's name.
		if words[0] == "user" && len(words) > 1 {
			return words[len(words)-1:]
		}
	}
	return []string{"nobody", "nogroup"}
}

// findWorkerGroup looks up the workers' group if a site has an htpasswd file or uses the file server. If that
// fails, it rejects the sites that cannot work without the group.
func (r *round) findWorkerGroup(ctx context.Context) {
	if !slices.ContainsFunc(r.cfg.Sites, func(s lbconfig.Site) bool { return s.Ingress.Users.Text != "" || len(s.Directories) > 0 }) {
		return
	}
	names := r.main.workerGroupNames()
	if slices.Equal(names, r.workers.names) {
		return
	}
	id, err := groupID(ctx, r.process, names)
	if err == nil {
		r.workers = workerGroup{names, id}
		return
	}
	r.workers = workerGroup{}
	for _, s := range r.cfg.Sites {
		if s.Ingress.Users.Text != "" {
			r.reject(s.Service, fmt.Sprintf("basic_auth: cannot find the group of nginx's workers: %v; use an absolute path", err))
		}
		for path, d := range s.Directories {
			if d.Remote || d.Private {
				r.reject(s.Service, fmt.Sprintf("files: %s: cannot find the group of nginx's workers: %v", path, err))
				break
			}
		}
	}
}

// groupID returns the ID of the first group that exists where nginx runs. If nginx's master is not root,
// the workers keep its group instead.
func groupID(ctx context.Context, p Process, names []string) (int, error) {
	if c, ok := p.(Contained); ok {
		return c.groupID(ctx, names)
	}
	if os.Geteuid() != 0 {
		return os.Getegid(), nil
	}
	groups, err := os.ReadFile("/etc/group")
	if err != nil {
		return 0, err
	}
	return findGroup(string(groups), names)
}

func (c Contained) groupID(ctx context.Context, names []string) (int, error) {
	output, code, err := c.Container.Exec(ctx, []string{"sh", "-ec", "id -u; id -g; cat /etc/group"})
	if err != nil {
		return 0, fmt.Errorf("reading the groups of nginx's container: %w", err)
	}
	parts := strings.SplitN(string(output), "\n", 3)
	switch {
	case code != 0 || len(parts) < 3:
		return 0, fmt.Errorf("reading the groups of nginx's container: exit code %d", code)
	case parts[0] != "0":
		return strconv.Atoi(parts[1])
	}
	return findGroup(parts[2], names)
}

// findGroup searches a text in the format of group(5).
func findGroup(groups string, names []string) (int, error) {
	for _, name := range names {
		for line := range strings.Lines(groups) {
			if fields := strings.Split(line, ":"); len(fields) > 2 && fields[0] == name {
				return strconv.Atoi(fields[2])
			}
		}
	}
	return 0, fmt.Errorf("/etc/group has no group %s", strings.Join(names, " or "))
}

// shareUsers lets the workers read the htpasswd files, which are private when they are written.
func (r *round) shareUsers() error {
	for name, text := range lbconfig.Texts(r.cfg) {
		if !isUsersFile(name) || r.workers.names == nil {
			continue
		}
		file := filepath.Join(r.store.texts(), name)
		err := os.Chown(file, -1, r.workers.id)
		if err == nil {
			err = os.Chmod(file, usersMode)
		}
		if err != nil {
			return fmt.Errorf("letting nginx's workers read %s: %w", text.File, err)
		}
	}
	return nil
}

// shareFileServer lets the workers, and no other user, enter the directory of the file server's socket.
func (r *round) shareFileServer() error {
	if r.cfg.FileServer == "" || r.workers.names == nil {
		return nil
	}
	dir := filepath.Dir(r.cfg.FileServer)
	if err := errors.Join(os.MkdirAll(dir, 0o700), os.Chown(dir, -1, r.workers.id), os.Chmod(dir, 0o710)); err != nil {
		return fmt.Errorf("letting nginx's workers reach the file server: %w", err)
	}
	return nil
}
