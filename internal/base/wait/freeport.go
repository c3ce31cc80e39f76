package wait

import (
	"fmt"
	"net"
)

// This file finds loopback ports for servers that start later, usually in another
// process.

// ReservePorts returns a loopback address on which nothing listens.
//
// A port that is merely closed can be handed to the next caller before the server binds
// it. Reserve therefore leaves a connection in TIME_WAIT on the port. For a minute, Linux
// does not assign the port to anyone else, but a server that sets SO_REUSEADDR can bind it.
func ReservePorts() (string, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", fmt.Errorf("reserve a port: %w", err)
	}
	defer l.Close()
	client, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		return "", fmt.Errorf("reserve a port: %w", err)
	}
	defer client.Close()
	server, err := l.Accept()
	if err != nil {
		return "", fmt.Errorf("reserve a port: %w", err)
	}
	// The side that closes first enters TIME_WAIT.
	return l.Addr().String(), server.Close()
}
