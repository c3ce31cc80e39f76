package notify

import (
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"strings"

	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/state/redact"
)

// maxSecret is the maximum size of a secret in bytes.
const maxSecret = 8 << 10

// readSecret returns the content of a file, which must be accessible only to
// its owner. The file is read on every use, so a rotated secret takes effect
// immediately and no secret stays in memory.
func readSecret(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return "", err
	}
	if info.Mode().Perm()&0o077 != 0 {
		return "", fmt.Errorf("%s is readable by other users: run chmod 600 %s", path, path)
	}
	data, err := io.ReadAll(io.LimitReader(f, maxSecret+1))
	if err != nil {
		return "", err
	}
	secret := strings.TrimSpace(text.Decode(string(data)))
	if secret == "" || len(data) > maxSecret {
		return "", fmt.Errorf("%s: expected a single line", path)
	}
	return secret, nil
}

// secrets holds a receiver's secrets. Unused fields are empty.
type secrets struct{ url, token, key string }

// redact redacts the secrets from an error, because responses and libraries may
// echo them.
func (s secrets) redact(err error) error {
	text := redact.Values(err.Error(), append([]string{s.url, s.token, s.key}, partsOf(s.url)...))
	if text == err.Error() {
		return err
	}
	f := failureOf(err)
	f.error = errors.New(text)
	return f
}

// partsOf returns the forms in which a secret URL reaches its server.
func partsOf(secret string) []string {
	u, err := url.Parse(secret)
	if err != nil {
		return nil
	}
	parts := []string{u.EscapedPath(), u.RawQuery}
	if password, ok := u.User.Password(); ok {
		parts = append(parts, base64.StdEncoding.EncodeToString([]byte(u.User.Username()+":"+password)), password)
	}
	return parts
}
