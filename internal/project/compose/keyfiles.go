package compose

import (
	"encoding/base64"
	"errors"
	"net/url"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/backup/sink"
	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/state"
)

// keyFile is a file with a token or key that the daemon reads, and the compose key that names it.
type keyFile struct {
	at   place
	name string
}

// checkKeyFiles reports the key files whose content the daemon could not use.
func (p *parser) checkKeyFiles() {
	for _, f := range p.usage.keyFiles {
		// A file outside the project directory can differ on each host, and a side project must not examine it.
		own := isIn(p.dir, f.name)
		if p.isBad(f.at) || (!own && p.side.Name != "") || !p.files.isRegular(f.name) {
			continue
		}
		data, err := p.files.content(f.name)
		if err != nil && !errors.Is(err, errTooLarge) {
			// Only the daemon needs permission to read the file.
			continue
		}
		const problem = "the content of the file is unusable"
		deployed := p.options.Deployed != nil && p.options.Deployed(f.name, data)
		switch want, usable := keyFormat(f.at, data); {
		case usable && err == nil:
		case !own, deployed, p.options.PlaceholderKeys, !p.needsKeyFile(f.at):
			p.warn(f.at, problem+"; it must be "+want)
		default:
			p.path(f.at, problem, want)
		}
	}
}

// needsKeyFile reports whether anything in the project makes the daemon read the file that a compose key names.
func (p *parser) needsKeyFile(at place) bool {
	var backups []*state.Backup
	for _, s := range p.spec.Services {
		backups = append(backups, s.Backup)
	}
	for _, d := range p.spec.Databases {
		backups = append(backups, d.Backup)
	}
	inBucket := func(target string) bool { return strings.HasPrefix(target, "s3://") }
	switch at.String() {
	case "x-supervisor.backup.s3.credentials_file":
		return slices.ContainsFunc(backups, func(b *state.Backup) bool { return b != nil && slices.ContainsFunc(b.To, inBucket) })
	case "x-supervisor.backup.age_identity_file":
		return slices.ContainsFunc(backups, func(b *state.Backup) bool { return b != nil && len(b.EncryptTo) > 0 })
	}
	return true
}

// keyFormat describes the content that a compose key expects in its file, and reports whether data has that form.
func keyFormat(at place, data []byte) (want string, usable bool) {
	decoded := text.Decode(data)
	content := strings.TrimSpace(string(decoded))
	key := at[len(at)-1]
	switch {
	case key == "url_file":
		u, err := url.Parse(content)
		return "an http or https URL and nothing else", err == nil && u.Host != "" && (u.Scheme == "http" || u.Scheme == "https")
	case key == "token_file" && slices.Contains(at, "notify"):
		return "the token on a single line", content != "" && !strings.ContainsAny(content, "\r\n")
	case key == "token_file":
		_, ok := text.Token(data)
		return "the token and nothing else, without a name, quotes or comments", ok
	case key == "key_file" && slices.Contains(at, "eab"):
		_, err := base64.RawURLEncoding.DecodeString(strings.TrimRight(content, "="))
		return "the key in base64url and nothing else", content != "" && err == nil
	case key == "key_file":
		_, err := base64.StdEncoding.DecodeString(content)
		return "the key in base64 and nothing else", len(strings.Fields(content)) == 1 && err == nil
	case key == "age_identity_file":
		return "a private age key, as written by age-keygen", backup.IsIdentity(decoded)
	case key == "credentials_file" && slices.Contains(at, "databases"):
		return "the password, or an empty line if the database needs none", len(data) > 0
	case key == "credentials_file":
		return "aws_access_key_id and aws_secret_access_key, as in ~/.aws/credentials", sink.HasCredentials(decoded)
	}
	return "a password or key, not an empty file", content != ""
}
