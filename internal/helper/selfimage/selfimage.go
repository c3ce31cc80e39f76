// Package selfimage packs a running program into a root file system for docker
// import, so that it can run in a container without a registry or a compiler.
package selfimage

import (
	"archive/tar"
	"debug/elf"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
)

// Self is the /proc directory of the current process.
const Self = "/proc/self"

// Write writes a tar archive that contains the executable of the process with the
// given /proc directory at the absolute path name. If the executable is dynamically
// linked, as it usually is after go install, the archive also contains its loader
// and the shared libraries that the process has loaded.
func Write(w io.Writer, proc, name string) error {
	exe := path.Join(proc, "exe")
	files, err := libraries(exe, path.Join(proc, "maps"))
	if err != nil {
		return fmt.Errorf("find shared libraries: %w", err)
	}
	files[name] = exe
	archive := tar.NewWriter(w)
	written := map[string]bool{}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		// Without explicit entries, some engines create directories that only root can enter.
		for i := 1; i < len(name); i++ {
			if dir := name[1 : i+1]; name[i] == '/' && !written[dir] {
				written[dir] = true
				if err := archive.WriteHeader(&tar.Header{Name: dir, Typeflag: tar.TypeDir, Mode: 0o755}); err != nil {
					return err
				}
			}
		}
		if err := add(archive, name, files[name]); err != nil {
			return fmt.Errorf("add %s to the image: %w", name, err)
		}
	}
	return archive.Close()
}

// libraries maps paths in the image to files on this host.
func libraries(exe, mappings string) (map[string]string, error) {
	files := map[string]string{}
	loader, err := interpreter(exe)
	if err != nil || loader == "" {
		return files, err
	}
	files[loader] = loader
	text, err := os.ReadFile(mappings)
	if err != nil {
		return nil, err
	}
	for line := range strings.Lines(string(text)) {
		// address, permissions, offset, device, inode, path
		fields := strings.Fields(line)
		if len(fields) < 6 || !strings.Contains(fields[1], "x") || !strings.Contains(path.Base(fields[5]), ".so") {
			continue
		}
		name, err := soname(fields[5])
		if err != nil {
			return nil, err
		}
		files[path.Join(path.Dir(fields[5]), name)] = fields[5]
	}
	return files, nil
}

// interpreter returns the path of an executable's loader, or "" if it is static.
func interpreter(exe string) (string, error) {
	f, err := elf.Open(exe)
	if err != nil {
		return "", err
	}
	defer f.Close()
	for _, p := range f.Progs {
		if p.Type == elf.PT_INTERP {
			name, err := io.ReadAll(p.Open())
			return strings.TrimRight(string(name), "\x00"), err
		}
	}
	return "", nil
}

// soname returns the name by which the loader looks for a library.
func soname(library string) (string, error) {
	f, err := elf.Open(library)
	if err != nil {
		return "", err
	}
	defer f.Close()
	names, err := f.DynString(elf.DT_SONAME)
	if err != nil || len(names) == 0 {
		return path.Base(library), err
	}
	return names[0], nil
}

func add(archive *tar.Writer, name, file string) (err error) {
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if err := archive.WriteHeader(&tar.Header{Name: name[1:], Mode: 0o755, Size: info.Size(), Format: tar.FormatPAX}); err != nil {
		return err
	}
	_, err = io.Copy(archive, f)
	return err
}
