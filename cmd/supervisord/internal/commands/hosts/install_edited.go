package hosts

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// generatedConfs holds the fingerprint of each main configuration that a version of install has written, oldest first.
var generatedConfs = []string{"0213b4a2fc93d1ad", "44c7bcdff7c91dbe", "a898c9cfb84cd600"}

var (
	confComment = regexp.MustCompile(`(?m)(^|\s)#.*`)
	// hostSpecific matches the values that detectNginxBase chooses.
	hostSpecific = regexp.MustCompile(`(?m)^user [\w.-]+;|/var/(lib|cache)/nginx/supervisord |/etc/nginx/modules-enabled/|/usr/share/nginx/modules/`)
	sitesInclude = regexp.MustCompile(`\binclude\s[^;]*supervisord\.d/`)
)

// fingerprint identifies the directives of a main configuration on any host.
func fingerprint(conf []byte) string {
	directives := hostSpecific.ReplaceAllString(confComment.ReplaceAllString(string(conf), ""), "")
	sum := sha256.Sum256([]byte(strings.Join(strings.Fields(directives), " ")))
	return fmt.Sprintf("%x", sum[:8])
}

// isEdited reports whether a main configuration includes the daemon's sites, and has directives that the operator chose.
func isEdited(conf []byte) bool {
	return sitesInclude.Match(confComment.ReplaceAll(conf, nil)) && !slices.Contains(generatedConfs, fingerprint(conf))
}
