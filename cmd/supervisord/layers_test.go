package main

import (
	"slices"
	"strings"
)

// layers lists the directories from the top down. A package imports only its own directory and the rows below it.
func layers() [][]string {
	return [][]string{
		{"cmd", "test", "examples"},
		{"supervisor"},
		{"internal/demo"},
		{"internal/node"},
		{"internal/server"},
		{"supervisor/api"},
		{"internal/data"},
		{"internal/ingress"},
		{"internal/project"},
		{"internal/host"},
		{"internal/observe"},
		{"internal/cluster"},
		{"internal/decide"},
		{"internal/state"},
		{"internal/helper"},
		{"autoscale", "lbconfig", "backup", "raftstore", "systemd", "docs"},
		{"internal/base"},
	}
}

// layerOf returns the innermost directory of layers that has a package, and its row. It returns "" if there is none.
func layerOf(pkg string) (dir string, row int) {
	for n, dirs := range layers() {
		if i := slices.IndexFunc(dirs, func(d string) bool { return under(pkg, d) }); i >= 0 && len(dirs[i]) > len(dir) {
			dir, row = dirs[i], n
		}
	}
	return dir, row
}

func importRule(s source) (found []string) {
	if s.test() {
		return nil
	}
	dir, row := layerOf(s.pkg)
	if dir == "" {
		return []string{s.whole("package %s is in no layer", s.pkg)}
	}
	for _, p := range s.imports() {
		imported, isOwn := strings.CutPrefix(p, module+"/")
		switch other, otherRow := layerOf(imported); {
		case !isOwn:
		case forTests(imported):
			found = append(found, s.whole("%s is for tests only", imported))
		case otherRow < row:
			found = append(found, s.whole("%s is below %s, so it must not import %s", dir, other, imported))
		case otherRow == row && other != dir:
			found = append(found, s.whole("libraries are independent, so %s must not import %s", dir, imported))
		}
	}
	return found
}
