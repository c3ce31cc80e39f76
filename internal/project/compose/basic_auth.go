package compose

import (
	"path/filepath"

	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// noUsers is the value of basic_auth with which a service with paths does not inherit a password.
const noUsers = "off"

// users returns the shape of basic_auth. A relative path is embedded in the spec, and an absolute
// path is a file that every host has.
func (o ownFiles) users(at *lbconfig.Access) shape {
	return func(r *report, p place, v *value) {
		str(r, p, v)
		if v.text == noUsers {
			return
		}
		r.usage.userFiles = append(r.usage.userFiles, v.text)
		if at.BasicAuth = v.text; r.isBad(p) || filepath.IsAbs(v.text) {
			return
		}
		o.decodedText(&at.Users)(r, p, v)
		r.usage.use(absolute(o.dir, v.text), state.InputSecret)
		// nginx would take spaces for a part of a hash.
		at.Users.Text = string(text.TrimLines([]byte(at.Users.Text)))
	}
}
