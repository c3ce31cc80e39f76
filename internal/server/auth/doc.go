// Package auth identifies the callers of the API, and records the changes that they request.
package auth
