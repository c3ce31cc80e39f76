// Package supervisor runs the daemon of one host, with its sockets, files, Docker, nginx and systemd.
//
// [Run] runs a daemon until its context is done. It calls [New], which opens everything that can fail
// and passes it to node.Assemble, and then [Daemon.Run]. A program that calls Run must first call [RunHelper].
// Package api has the client.
package supervisor
