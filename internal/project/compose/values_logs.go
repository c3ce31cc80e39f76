package compose

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// driverLogOptions returns the driver-specific options of Docker's built-in log
// drivers. Plugins and unlisted drivers are not covered.
func driverLogOptions() map[string][]string {
	tagged := []string{"env", "env-regex", "labels", "labels-regex", "tag"}
	files := []string{"compress", "max-file", "max-size"}
	return map[string][]string{
		"none":      {},
		"json-file": slices.Concat(files, tagged),
		"local":     files,
		"journald":  tagged,
		"syslog": append([]string{
			"syslog-address", "syslog-facility", "syslog-format", "syslog-tls-ca-cert", "syslog-tls-cert", "syslog-tls-key", "syslog-tls-skip-verify",
		}, tagged...),
		"gelf": append([]string{
			"gelf-address", "gelf-compression-level", "gelf-compression-type", "gelf-tcp-max-reconnect", "gelf-tcp-reconnect-delay",
		}, tagged...),
	}
}

var (
	sizeForm    = regexp.MustCompile(`^[0-9]+(\.[0-9]+)? ?[kKmMgGtTpP]?[iI]?[bB]?$`)
	addressForm = regexp.MustCompile(`^[a-z+]+://.+`)
)

// checkLogOption validates an option of a log driver and returns the problem and the
// expected value. The problem is "" if the option is valid or cannot be
// checked.
func checkLogOption(driver, name, value string, all map[string]string) (problem, want string) {
	known, ours := driverLogOptions()[driver]
	common := []string{"mode", "max-buffer-size", "cache-disabled", "cache-max-size", "cache-max-file", "cache-compress"}
	if ours && !slices.Contains(known, name) && !slices.Contains(common, name) {
		return fmt.Sprintf("not supported by the log driver %s", driver), "one of " + strings.Join(slices.Sorted(slices.Values(known)), ", ")
	}
	switch name {
	case "max-size", "max-buffer-size":
		want = "a size such as 10m"
		if sizeForm.MatchString(value) || (name == "max-size" && value == "-1") {
			want = ""
		}
		if want == "" && name == "max-buffer-size" && all["mode"] != "non-blocking" {
			return "has no effect without mode", "mode: non-blocking as well"
		}
	case "max-file":
		if n, err := strconv.Atoi(value); err != nil || n < 1 {
			want = "a number of files such as 3"
		}
	case "compress":
		if _, err := strconv.ParseBool(value); err != nil {
			want = "true or false"
		}
	case "mode":
		if value != "blocking" && value != "non-blocking" {
			want = "blocking or non-blocking"
		}
	case "syslog-address", "gelf-address":
		if !addressForm.MatchString(value) {
			want = "an address such as udp://192.0.2.1:514"
		}
	}
	if want != "" {
		return strconv.Quote(value), want
	}
	return "", ""
}

// neededLogOption returns a required option of a log driver that is missing from
// all, or "" if there is none.
func neededLogOption(driver string, all map[string]string) string {
	needs := map[string]string{"gelf": "gelf-address", "awslogs": "awslogs-group", "splunk": "splunk-token"}
	if name := needs[driver]; name != "" && !slices.Contains(slices.Collect(maps.Keys(all)), name) {
		return name
	}
	return ""
}
