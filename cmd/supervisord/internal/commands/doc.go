// Package commands implements the supervisord command line. Each command has a
// file named after it, and root.go assembles the commands into a tree.
//
// # Files
//
// A subcommand or a part of a command has that command's prefix, as in backup_restore.go. The exceptions are:
//
//   - up.go shares deploy*.go with deploy. files.go loads compose files for all commands.
//   - operate.go has restart, stop and start. canary.go also has promote and abort, and alerts.go silence and notify.
//   - relay.go, mirror.go, volume_tool.go, dial_stdio.go and filter_ports.go are started by programs, not by users.
//   - help.go renders the help, and systemctl.go controls the daemon's unit.
//   - testdata has scripts of commands with their expected output.
package commands
