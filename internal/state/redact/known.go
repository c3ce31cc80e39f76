package redact

import (
	"cmp"
	"maps"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/state"
)

// Of returns the secrets of the active revision, the canary and the retained revisions,
// whose instances may still be running. It covers all projects.
func Of(c state.Cluster) Secrets {
	k := newCollector()
	k.project(c.Main())
	main := k.secrets()
	if c.Projects.Len() == 0 {
		return main
	}
	for name := range c.Projects.All() {
		k.project(c.In(name))
	}
	// The names in a side project must not make a secret of the main project public.
	return k.secrets(main.values...)
}

// OfProject is Of for one project. Use it for text that the project's containers can choose, with
// which they could otherwise guess the secrets of other projects; see Secrets.Truncated.
func OfProject(c state.Cluster, project string) Secrets {
	k := newCollector()
	k.project(c.In(project))
	return k.secrets()
}

// Cache returns the result of Of, and computes it only when the revisions change. The
// zero value is ready to use. A Cache is safe for concurrent use.
type Cache struct {
	mu      sync.Mutex
	key     cacheKey
	secrets Secrets
}

type cacheKey struct {
	generation, canary uint64
	hash               string
}

// Of returns the secrets of a cluster.
func (k *Cache) Of(c state.Cluster) Secrets {
	k.mu.Lock()
	defer k.mu.Unlock()
	c = c.Main()
	if key := (cacheKey{c.Generation(), c.Canary.ID, c.Spec.Hash}); key != k.key {
		k.key = key
		k.secrets = Of(c)
	}
	return k.secrets
}

const (
	// minSecret and minNumber are the lengths of the shortest secrets that are redacted.
	// Shorter values, and lowercase words below wordLength, also occur in ordinary text,
	// where replacing them would reveal them.
	minSecret = 6
	minNumber = 9
	// maxSecrets bounds the memory for redacting.
	maxSecrets = 200_000
	// A secret longer than longSecret is also redacted in pieces, because logs split and
	// truncate long lines.
	longSecret = 1024
	pieceSize  = 32
	// maxFile is the size above which a file is not searched for secrets. Larger files are
	// not part of a revision.
	maxFile = 256 << 10
)

var (
	secretName = regexp.MustCompile(`(?i)passw(or)?d|secret|token|(^|[_.-])(pass|pw|pwd|passphrase|requirepass|masterauth|(api|access)?keys?|credentials?|auth|authorization|dsn|salt|webhook|cookie)($|[_.-])`)
	// settingName matches the settings of a secret, such as PASSWORD_FILE.
	settingName = regexp.MustCompile(`(?i)[_.-](file|path|dir|host|port|user|username|method|mode|type|name|ttl|prefix|domain)$`)
	// randomRun matches a candidate for a generated value.
	randomRun = regexp.MustCompile(`[A-Za-z0-9]{16,}`)
	// inlinePassword matches the password of a connection string that is not a URL.
	inlinePassword = regexp.MustCompile(`(?i)\b(?:password|pwd)=([^;&\s]+)|^\w+:(\S+)@(?:tcp|unix)\(`)
	assignment     = regexp.MustCompile(`^(?:export )?"?([\w.-]+)"?\s*[=:]\s*["']?(.*?)["']?[,;]?$`)
	jsonPair       = regexp.MustCompile(`"([^"]*)"\s*:\s*"((?:[^"\\]|\\.)*)"`)
	pemBoundary    = regexp.MustCompile(`^-----[A-Z0-9 ]+-----$`)
	ordinary       = regexp.MustCompile(`^([A-Za-z][a-z]{0,10}|\d{1,` + strconv.Itoa(minNumber-1) + `})$`)
)

// collector gathers the secrets of specs.
type collector struct {
	values map[string]bool
	// public holds the names that the API shows anyway. A value that is part of one,
	// such as a commit hash that is also an image tag, is not secret.
	public map[string]bool
	// seen holds the variables that have been examined. Most repeat in every revision.
	seen map[[2]string]bool
}

func newCollector() *collector {
	return &collector{values: map[string]bool{}, public: map[string]bool{}, seen: map[[2]string]bool{}}
}

func (k *collector) project(view state.Cluster) {
	k.spec(view.Spec)
	k.spec(view.Canary.Spec)
	for _, r := range slices.Backward(slices.Collect(view.Releases.Values())) {
		k.spec(r.Spec)
	}
	for name := range view.Hosts.All() {
		k.public[name] = true
	}
}

// secrets returns the collected values that are not public, and the given values.
func (k *collector) secrets(given ...string) Secrets {
	public := strings.Join(slices.Collect(maps.Keys(k.public)), "\n")
	values := slices.DeleteFunc(slices.Collect(maps.Keys(k.values)), func(v string) bool { return strings.Contains(public, v) || strings.Contains(Mark, v) })
	values = append(values, given...)
	slices.SortFunc(values, func(a, b string) int { return cmp.Or(len(b)-len(a), strings.Compare(a, b)) })
	return newSecrets(slices.Compact(values))
}

// add adds a secret, also in the forms that it has in URLs and quoted strings.
func (k *collector) add(value string) {
	value = strings.TrimSpace(value)
	if isOrdinary(value) || len(k.values) >= maxSecrets {
		return
	}
	if strings.Contains(value, "\n") {
		k.lines(value, true)
		return
	}
	for at := 0; len(value) > longSecret && at < len(value); at += pieceSize {
		k.values[value[min(at, len(value)-pieceSize):][:pieceSize]] = true
	}
	quoted := strconv.Quote(value)
	k.values[value], k.values[url.QueryEscape(value)], k.values[quoted[1:len(quoted)-1]] = true, true, true
}

// isOrdinary reports whether a value also occurs in text that is not secret.
func isOrdinary(value string) bool {
	return len(value) < minSecret || ordinary.MatchString(value) || isAddress(value)
}

// isAddress reports whether a value is an IP address, with or without a port or a prefix length.
// Secret configuration files contain the addresses that clients need from the API.
func isAddress(value string) bool {
	_, address := netip.ParseAddr(value)
	_, withPort := netip.ParseAddrPort(value)
	_, prefix := netip.ParsePrefix(value)
	return address == nil || withPort == nil || prefix == nil
}

// variable adds a value if its name or its form indicates a secret. Otherwise, it adds
// the passwords within it.
func (k *collector) variable(name, value string) {
	if k.seen[[2]string{name, value}] {
		return
	}
	k.seen[[2]string{name, value}] = true
	passwords, inURL := passwordsIn(value)
	for _, password := range passwords {
		k.add(password)
	}
	runs := generated(value)
	if namesSecret(name) || (!inURL && !strings.ContainsAny(value, " \n") && len(runs) > 0) {
		k.add(value)
		// A message may have only a part, such as the path of a webhook's URL.
		for _, run := range runs {
			k.add(run)
		}
		// The credential in a header follows a scheme, such as Bearer.
		if _, credential, ok := strings.Cut(value, " "); ok && !strings.Contains(credential, " ") {
			k.add(credential)
		}
	}
}

// namesSecret reports whether the name of a variable indicates a secret.
func namesSecret(name string) bool {
	return secretName.MatchString(name) && !settingName.MatchString(name)
}

// passwordsIn returns the passwords within a URL or another connection string, and whether a URL had one.
func passwordsIn(value string) (passwords []string, inURL bool) {
	spans := urlSecrets(value)
	for _, span := range spans {
		passwords = append(passwords, value[span[0]:span[1]])
		if decoded, err := url.PathUnescape(value[span[0]:span[1]]); err == nil {
			passwords = append(passwords, decoded)
		}
	}
	for _, m := range inlinePassword.FindAllStringSubmatch(value, -1) {
		passwords = append(passwords, m[1]+m[2])
	}
	return passwords, len(spans) > 0
}

// generated returns a value's long runs of both letters and digits.
func generated(value string) []string {
	return slices.DeleteFunc(randomRun.FindAllString(value, -1), func(run string) bool {
		return !strings.ContainsAny(run, "0123456789") || strings.Trim(run, "0123456789") == ""
	})
}

// lines adds the secrets of a file. If the entire file is secret, so is every line but a
// PEM header, and so are the values within the lines.
func (k *collector) lines(content string, secret bool) {
	key := [2]string{"file " + strconv.FormatBool(secret), content}
	if len(content) > maxFile || k.seen[key] {
		return
	}
	k.seen[key] = true
	if decoded := string(text.EndLines(text.Decode([]byte(content)))); decoded != content {
		// An application may log either form.
		k.lines(decoded, secret)
	}
	for line := range strings.Lines(content) {
		line = strings.TrimSpace(line)
		m := assignment.FindStringSubmatch(line)
		if m != nil {
			k.variable(m[1], m[2])
		}
		if !secret || pemBoundary.MatchString(line) {
			continue
		}
		k.variable("secret", line)
		for _, pair := range jsonPair.FindAllStringSubmatch(line, -1) {
			k.secretField(pair[1], pair[2])
		}
		if m == nil {
			// The password is the last field in .netrc.
			k.add(line[strings.LastIndexAny(line, ": \t")+1:])
		} else if k.secretField(m[1], m[2]); strings.Count(line, ":") >= pgpassColons {
			k.add(line[strings.LastIndex(line, ":")+1:])
		}
	}
}

// pgpassColons is the number of colons before the password in a line of .pgpass.
const pgpassColons = 4

// secretField adds a value in a secret file, unless its name shows that it is a setting.
func (k *collector) secretField(name, value string) {
	if !settingName.MatchString("_"+name) && !strings.EqualFold(name, "region") {
		k.add(value)
	}
}

// arguments adds the values of flags such as --password=VALUE or --requirepass VALUE.
func (k *collector) arguments(args []string) {
	words := strings.Fields(strings.Join(args, " "))
	for i, word := range words {
		name, value, ok := strings.Cut(word, "=")
		if !ok && i+1 < len(words) && strings.HasPrefix(word, "-") && !strings.HasPrefix(words[i+1], "-") {
			value = words[i+1]
		}
		if strings.Contains(word, "://") {
			k.variable("", word)
		}
		if secretName.MatchString(name) && !strings.HasPrefix(value, "/") {
			k.variable(name, strings.Trim(value, `"'`))
		}
	}
}

func (k *collector) spec(s state.Spec) {
	k.public[s.Project] = true
	for _, name := range slices.Sorted(maps.Keys(s.Services)) {
		k.service(s.Services[name])
	}
	if s.Inputs != nil {
		for _, v := range s.Inputs.Variables {
			k.variable(v.Name, v.Value)
		}
		for _, f := range s.Inputs.Files {
			if f.Kind != state.InputCompose && len(f.Data) <= maxFile {
				k.lines(string(f.Data), f.Kind == state.InputSecret || f.Kind == state.InputKey)
			}
		}
	}
	for _, v := range s.Volumes {
		k.named(v.Options)
	}
	for _, d := range s.Databases {
		k.public[d.Name], k.public[d.Address] = true, true
		k.backup(d.Backup)
	}
}

func (k *collector) backup(b *state.Backup) {
	if b == nil {
		return
	}
	for _, target := range b.To {
		k.public[withoutURLPasswords(target)] = true
	}
}

// named adds the values of a map whose keys indicate secrets.
func (k *collector) named(values map[string]string) {
	for name, value := range values {
		if secretName.MatchString(name) || secretName.MatchString(value) {
			k.variable(name, value)
		}
	}
}

func (k *collector) service(s state.Service) {
	c := s.Container
	k.public[s.Name], k.public[c.Source()], k.public[c.Named] = true, true, true
	k.backup(s.Backup)
	for _, m := range c.Mounts {
		k.public[m.Source], k.public[m.Target] = true, true
	}
	for _, v := range c.Environment {
		name, value, _ := strings.Cut(v, "=")
		k.variable(name, value)
	}
	for _, f := range c.Files {
		k.lines(f.Text, strings.HasPrefix(f.Path, "/run/secrets/"))
	}
	k.arguments(slices.Concat(c.Entrypoint, c.Command))
	for _, h := range slices.Concat(c.PostStart, c.PreStop) {
		k.arguments(h.Command)
		for _, v := range h.Environment {
			name, value, _ := strings.Cut(v, "=")
			k.variable(name, value)
		}
	}
	k.named(c.Labels)
	if c.Logging != nil {
		k.named(c.Logging.Options)
	}
	if in := s.Ingress; in != nil {
		k.public[strings.Join(in.Hosts, " ")] = true
		for _, headers := range []map[string]string{in.RequestHeaders, in.Health.Headers} {
			for name, value := range headers {
				k.variable(name, value)
			}
		}
	}
}
