package watch

import (
	"os"
	"path/filepath"
	"strings"
)

// maxLinks is the kernel's limit on symlinks in one path resolution.
const maxLinks = 40

// trace resolves the path of file as the kernel does, one symlink at a time. It
// adds every path it visits to names, and the directories to watch to dirs:
// those that contain a symlink or the file, or the last existing directory if
// resolution fails. An event in one of dirs for one of names may mean that the
// path now resolves differently.
func trace(file string, names, dirs map[string]bool) {
	at := "/"
	rest := parts(file)
	for links := 0; len(rest) > 0; {
		next := filepath.Join(at, rest[0])
		rest = rest[1:]
		names[next] = true
		info, err := os.Lstat(next)
		if err != nil {
			dirs[at] = true
			return
		}
		if info.Mode()&os.ModeSymlink == 0 {
			// A watched directory reports its own removal. Its parent may be as
			// busy as /tmp, so the parent is watched only after that.
			if len(rest) == 0 {
				dirs[at] = true
			}
			at = next
			continue
		}
		dirs[at] = true
		target, err := os.Readlink(next)
		if links++; err != nil || links > maxLinks {
			return
		}
		if filepath.IsAbs(target) {
			at = "/"
		}
		rest = append(parts(target), rest...)
	}
}

// parts splits a path into its elements. It preserves "..", which after a
// symlink does not lead back to the symlink's directory.
func parts(p string) []string {
	var out []string
	for part := range strings.SplitSeq(p, "/") {
		if part != "" && part != "." {
			out = append(out, part)
		}
	}
	return out
}
