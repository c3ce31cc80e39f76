// Package commands assembles the supervisord command line in root.go, and renders its help. The commands are in
// the packages deploy, data, hosts and operate, and package cli has what they share.
//
// Each command has a file named after it. A subcommand or a part of a command has that command's prefix, as in
// backup_restore.go. testdata has scripts of commands with their expected output.
package commands
