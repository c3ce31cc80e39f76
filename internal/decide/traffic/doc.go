// Package traffic sums up requests: by service, by route and by client.
package traffic
