package nginx

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/lbconfig"
)

// RequestLog returns the path of the log that requests are counted from if a
// custom main file has no log in the format of lbconfig.Base. It is in the same
// directory as accessLog.
func RequestLog(accessLog string) string {
	if accessLog == "" {
		return ""
	}
	return filepath.Join(filepath.Dir(accessLog), "supervisord.log")
}

// ForwardedLog returns the path of lbconfig.Supplement.Forwarded, which is in the
// directory of the access log.
func ForwardedLog(accessLog string) string {
	if accessLog == "" {
		return ""
	}
	return filepath.Join(filepath.Dir(accessLog), "supervisord-forwarded.log")
}

// mainConf is nginx's main file, which belongs to the operator.
type mainConf struct {
	file string
	root string // root of the store
}

// copyFile returns the path of the test copy. It is next to the main file, so
// that relative includes resolve, and its name matches neither "*.conf" nor
// "*".
func (m mainConf) copyFile() string {
	return filepath.Join(filepath.Dir(m.file), "."+filepath.Base(m.file)+".supervisord-test")
}

// writeCopy writes a copy of the main file that includes dir instead of the
// current generation.
func (m mainConf) writeCopy(dir string) error {
	text, err := os.ReadFile(m.file)
	if err != nil {
		return fmt.Errorf("reading nginx's main configuration: %w", err)
	}
	include := m.include()
	if !include.Match(text) {
		return fmt.Errorf("%w: add the line \"include %s/*.conf;\" to the http block of %s",
			ErrNoInclude, filepath.Join(m.root, currentLink), m.file)
	}
	text = include.ReplaceAllFunc(text, func(found []byte) []byte {
		start := include.FindSubmatch(found)[1]
		return append(append([]byte{}, start...), dir+"/"...)
	})
	if err := os.WriteFile(m.copyFile(), text, 0o600); err != nil {
		return fmt.Errorf("writing a test copy of nginx's main configuration: %w", err)
	}
	return nil
}

// removeCopy removes the copy, if there is one.
func (m mainConf) removeCopy() error {
	if err := os.Remove(m.copyFile()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("removing the test copy of nginx's main configuration: %w", err)
	}
	return nil
}

// include returns a pattern for the start of an uncommented line that includes
// the current generation, by an absolute or relative path.
func (m mainConf) include() *regexp.Regexp {
	paths := []string{regexp.QuoteMeta(m.root)}
	if rel, err := filepath.Rel(filepath.Dir(m.file), m.root); err == nil {
		paths = append(paths, regexp.QuoteMeta(rel))
	}
	return regexp.MustCompile(`(?m)(^(?:[^#\n]*[\s;{])?include\s+["']?)(?:` + strings.Join(paths, "|") + `)/+` + currentLink + `/+`)
}

// supplement returns the settings that sites need but the main file lacks. why
// is the reason that requests are not counted, or "" if they are.
func (m mainConf) supplement(accessLog, cacheDir string) (s lbconfig.Supplement, why string) {
	var ours, others, off, cache bool
	s.Hashes = lbconfig.Hashes{ServerNames: true, Variables: true, Maps: true}
	s.Types = m.missingTypes()
	for words := range inHTTP(m.file, m.root) {
		switch {
		case words[0] == "access_log" && len(words) > 1:
			off = off || words[1] == "off"
			others = true
			ours = ours || (len(words) > 2 && words[1] == accessLog && words[2] == "supervisord")
		case words[0] == "proxy_cache_path":
			cache = cache || slices.ContainsFunc(words, isZone)
		case strings.HasPrefix(words[0], "access_by_lua"):
			s.AccessHandler = true
		case strings.HasPrefix(words[0], "header_filter_by_lua"):
			s.HeaderFilter = true
		case words[0] == "auth_request", words[0] == "mirror":
			if !slices.Contains(words, "off") {
				s.Inherited += strings.Join(words, " ") + ";"
			}
		case strings.HasSuffix(words[0], "_request_buffering"), words[0] == "limit_req", words[0] == "limit_conn":
			s.Inherited += strings.Join(words, " ") + ";"
		case words[0] == "server_names_hash_bucket_size":
			s.Hashes.ServerNames = false
		case words[0] == "variables_hash_bucket_size":
			s.Hashes.Variables = false
		case words[0] == "map_hash_bucket_size", words[0] == "map": // the first map fixes the size
			s.Hashes.Maps = false
		}
	}
	if !cache && isDir(filepath.Dir(cacheDir)) {
		s.CacheDir = cacheDir
	}
	if accessLog == "" {
		return s, ""
	}
	if isDir(filepath.Dir(accessLog)) {
		s.Requests = RequestLog(accessLog)
	}
	switch {
	case ours:
	case off || !others:
		// "access_log off" would also disable our log. With no access_log at
		// all, nginx writes its default log, which ours would replace.
		return s, fmt.Sprintf("requests are not counted: add \"access_log %s;\" to the http block of %s", accessLog, m.file)
	case s.Requests == "":
		return s, fmt.Sprintf("requests are not counted: %s is not a directory", filepath.Dir(accessLog))
	default:
		s.AllRequests = true
	}
	if s.Requests != "" {
		s.Forwarded = ForwardedLog(accessLog)
	}
	return s, ""
}

// whyNoLua explains why nginx does not know the directives of the Lua module.
func (m mainConf) whyNoLua() string {
	// Debian's packages put a file there that loads their module.
	dir := filepath.Join(filepath.Dir(m.file), "modules-enabled")
	if len(matches(dir, "*http-lua*.conf")) == 0 {
		return "it has no Lua module (package libnginx-mod-http-lua, which requires the nginx of Debian, or of Ubuntu 24.04 or later)"
	}
	return fmt.Sprintf(`its Lua module is installed but not loaded: add "include %s/*.conf;" to the top of %s, or run supervisord install`, dir, m.file)
}

// isDir reports whether path is a directory. "." means that no path is set.
func isDir(path string) bool {
	info, err := os.Stat(path)
	return path != "." && err == nil && info.IsDir()
}
