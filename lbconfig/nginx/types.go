package nginx

import (
	"maps"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/lbconfig"
)

// Types maps each file extension to the media type that nginx gives it. conf is nginx's main file, and root is
// the directory of the generations.
func Types(conf, root string) map[string]string {
	types := lbconfig.UsualTypes()
	maps.Copy(types, mainConf{conf, root}.types())
	return types
}

// types returns the types that the main file defines for all sites.
func (m mainConf) types() map[string]string {
	types := map[string]string{}
	for words := range inBlock(m.file, m.root, "http", "types") {
		for _, extension := range words[1:] {
			types[strings.ToLower(extension)] = words[0]
		}
	}
	return types
}

// missingTypes returns the value of lbconfig.Supplement.Types.
func (m mainConf) missingTypes() string {
	missing := lbconfig.UsualTypes()
	for extension := range m.types() {
		delete(missing, extension)
	}
	return strings.Join(slices.Sorted(maps.Keys(missing)), " ")
}
