package compose

import (
	"errors"
	"io"
	"io/fs"

	"github.com/compose-spec/compose-go/v2/types"
)

// isPlainFile reports whether a mount is a single host file that holds no
// database. If in doubt it is not, as for a missing source, which Docker creates
// as a directory.
func (f *files) isPlainFile(v types.ServiceVolumeConfig) bool {
	if v.Type != types.VolumeTypeBind || f.fs == nil || HasDatabaseFileName(v.Source) || HasDatabaseFileName(v.Target) {
		return false
	}
	info, err := fs.Stat(f.fs, inRoot(v.Source))
	if err != nil || !info.Mode().IsRegular() {
		return err == nil && info.Mode().Type() == fs.ModeSocket
	}
	// The content is not an input of the spec, so it is not read with f.read.
	file, err := f.fs.Open(inRoot(v.Source))
	if err != nil {
		return false
	}
	head, err := io.ReadAll(io.LimitReader(file, 512))
	return errors.Join(err, file.Close()) == nil && !HasDatabaseFileContent(v.Source, head)
}
