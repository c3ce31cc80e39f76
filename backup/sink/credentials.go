package sink

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"

	"github.com/supervisord/supervisord/internal/base/text"
)

// Credentials holds S3 credentials. They are read from a file or the
// environment on the host and never leave the process.
type Credentials struct{ AccessKey, SecretKey, SessionToken string }

// String returns a placeholder to keep the credentials out of logs.
func (Credentials) String() string { return "(credentials)" }

// GoString returns a placeholder to keep the credentials out of logs.
func (Credentials) GoString() string { return "(credentials)" }

// ReadCredentials reads the "default" section of a file in the format of
// ~/.aws/credentials, or NAME=value lines as in an environment file.
func ReadCredentials(file string) (Credentials, error) {
	var c Credentials
	info, err := os.Stat(file)
	if err != nil {
		return c, fmt.Errorf("S3 credentials: %w", err)
	}
	if info.Mode().Perm()&0o077 != 0 {
		return c, fmt.Errorf("S3 credentials: %s is accessible to other users (mode %04o); run chmod 600 on it", file, info.Mode().Perm())
	}
	text, err := text.ReadFile(file)
	if err != nil {
		return c, fmt.Errorf("S3 credentials: %w", err)
	}
	c = parseCredentials(text)
	return c, c.complete("from " + file)
}

// HasCredentials reports whether ReadCredentials accepts a file with this text.
func HasCredentials(text []byte) bool { return parseCredentials(text).complete("") == nil }

func parseCredentials(text []byte) (c Credentials) {
	section := "default"
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(line)
		if strings.HasPrefix(line, "[") {
			section = strings.Trim(unquoted(line), "[] ")
			continue
		}
		name, value, ok := strings.Cut(line, "=")
		if !ok || strings.HasPrefix(line, "#") || section != "default" {
			continue
		}
		c.set(strings.TrimSpace(strings.TrimPrefix(name, "export ")), unquoted(strings.TrimSpace(value)))
	}
	return c
}

// valueForm matches a value in double quotes, in single quotes or without quotes, and a comment.
var valueForm = regexp.MustCompile(`^(?:"([^"]*)"|'([^']*)'|(.*?))(?:\s+[#;].*)?$`)

// unquoted returns a value without its quotes and a comment that follows it.
func unquoted(text string) string {
	m := valueForm.FindStringSubmatch(text)
	return m[1] + m[2] + m[3]
}

// EnvironCredentials reads credentials from AWS_ACCESS_KEY_ID and the related
// variables.
func EnvironCredentials(getenv func(string) string) (Credentials, error) {
	var c Credentials
	for _, name := range []string{"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"} {
		c.set(name, getenv(name))
	}
	return c, c.complete("from the daemon's environment; set both, or set credentials_file or instance_role_endpoint in x-supervisor.backup.s3")
}

func (c *Credentials) set(name, value string) {
	switch strings.ToLower(name) {
	case "aws_access_key_id":
		c.AccessKey = value
	case "aws_secret_access_key":
		c.SecretKey = value
	case "aws_session_token":
		c.SessionToken = value
	}
}

func (c Credentials) complete(where string) error {
	if c.AccessKey == "" || c.SecretKey == "" {
		return errors.New("S3 credentials: aws_access_key_id or aws_secret_access_key is missing " + where)
	}
	return nil
}
