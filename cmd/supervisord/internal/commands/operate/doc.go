// Package operate has the commands that observe and operate running services.
// operate.go has restart, stop and start, and alerts.go also has silence and notify. Programs start dial-stdio.
package operate
