// Package data has the commands for backups, volumes and databases.
// Programs start mirror and volume-tool, not users.
package data
