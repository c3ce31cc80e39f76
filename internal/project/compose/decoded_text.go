package compose

import (
	"strings"

	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/lbconfig"
)

// decodedText is text for a file that nginx parses. nginx would take a byte order mark for a part of the first word.
func (o ownFiles) decodedText(at *lbconfig.Text) shape {
	return func(r *report, p place, v *value) {
		o.text(at)(r, p, v)
		if at.Text = text.Decode(at.Text); strings.ContainsRune(at.Text, 0) {
			r.at(p, v, v.written()+" contains a NUL byte", wantUTF8)
		}
	}
}
