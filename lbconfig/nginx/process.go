package nginx

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"
)

// Process is the interface that an Applier needs to a running nginx. Calls are
// made one at a time, may be repeated, and return when their context is done.
type Process interface {
	// Test makes nginx check a main file and everything it includes, without
	// affecting the live configuration. It returns a *ConfigError if nginx
	// rejects them, and another error if the test could not be run.
	Test(ctx context.Context, conf string) error
	// Reload signals nginx to reread its main file, without waiting for the
	// result. overlap is how long old workers may keep accepting connections
	// after the new generation responds. The error wraps ErrNotRunning if nginx
	// is not running.
	Reload(ctx context.Context) (overlap time.Duration, err error)
	// Version returns the version of the running nginx, such as "1.22.1". It
	// fails until nginx serves a configuration from this package.
	Version(ctx context.Context) (string, error)
	// Generation returns the generation that responds on a new connection.
	Generation(ctx context.Context) (uint64, error)
	// Instances returns the checksum (CRC-32, IEEE) of the instance list that
	// the Lua balancer uses. If reread is set, nginx first rereads the file.
	Instances(ctx context.Context, reread bool) (checksum uint32, err error)
}

// masterOverlap is how long nginx's master lets old workers accept connections
// after it has started new ones (ngx_master_process_cycle, "allow new processes
// to start").
const masterOverlap = 100 * time.Millisecond

// Errors that Apply wraps.
var (
	// ErrNotRunning indicates that there is no nginx to reload. The files are
	// in place and will be served once it starts.
	ErrNotRunning = errors.New("nginx is not running")
	// ErrNoInclude indicates that the main file does not include the generated
	// files.
	ErrNoInclude = errors.New("nginx's main configuration does not include the sites")
	// ErrNotServed indicates that nginx still serves its previous configuration
	// after a reload.
	ErrNotServed = errors.New("nginx is not serving the new configuration")
)

// ConfigError indicates that nginx rejected a configuration.
type ConfigError struct {
	// Reason is nginx's own message, such as
	// `unknown directive "x" in /etc/nginx/nginx.conf:12`.
	Reason string
}

func (e *ConfigError) Error() string { return "nginx rejected the configuration: " + e.Reason }

// reportedError is a failure of the running nginx, with the messages in which nginx has reported it.
type reportedError struct {
	error
	messages []string
}

func (e *reportedError) Unwrap() error { return e.error }

// messagesIn returns the error messages of a log. It omits the messages about requests, which quote clients.
func messagesIn(log string) (all []string) {
	for _, m := range message.FindAllStringSubmatch(log, -1) {
		if !strings.Contains(m[1], ", client: ") && !strings.HasPrefix(m[1], "*") {
			all = append(all, m[1])
		}
	}
	return all
}

// message matches an nginx error message, in the format of its log or its
// terminal output.
var message = regexp.MustCompile(`(?m)\[(?:emerg|alert|crit|error)\] (?:\d+#\d+: )?(.+)$`)

// testConfiguration makes nginx test a main file. run runs nginx with arguments.
func testConfiguration(conf string, run func(args ...string) (output []byte, exitCode int, err error)) error {
	// Without -e, nginx first opens its compiled-in log, which only root may do.
	output, code, err := run("-t", "-q", "-e", "stderr", "-c", conf)
	if err == nil && bytes.Contains(output, []byte(`invalid option: "e"`)) {
		// The option is new in version 1.19.5.
		output, code, err = run("-t", "-q", "-c", conf)
		output = compiledInLog.ReplaceAll(output, nil)
	}
	if err != nil {
		return err
	}
	return testResult(output, code)
}

// compiledInLog matches a message that does not fail a test.
var compiledInLog = regexp.MustCompile(`.*could not open error log file.*\n`)

// testResult converts the output of nginx -t into an error.
func testResult(output []byte, exitCode int) error {
	if exitCode == 0 {
		return nil
	}
	if m := message.FindSubmatch(output); m != nil {
		return &ConfigError{Reason: strings.TrimSpace(string(m[1]))}
	}
	if exitCode == 1 {
		return &ConfigError{Reason: strings.TrimSpace(string(output))}
	}
	return fmt.Errorf("nginx -t exited with status %d: %.500s", exitCode, output)
}
