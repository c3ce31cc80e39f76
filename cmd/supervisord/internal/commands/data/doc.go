// Package data has the commands for backups, volumes and databases.
package data
