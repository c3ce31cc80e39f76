package socket

import (
	"errors"
	"fmt"
	"net"
	"os"
	"syscall"
	"time"
)

// This file passes TCP connections between helper containers through a Unix socket. A connection
// stays in the network namespace in which it was opened.

// Send passes a connection to another process, and closes c.
func Send(to *net.UnixConn, c *net.TCPConn) error {
	raw, err := c.SyscallConn()
	if err == nil {
		var failed error
		err = raw.Control(func(fd uintptr) { _, _, failed = to.WriteMsgUnix([]byte{0}, syscall.UnixRights(int(fd)), nil) })
		err = errors.Join(err, failed)
	}
	if err := errors.Join(err, c.Close()); err != nil {
		return fmt.Errorf("hand over a connection: %w", err)
	}
	return nil
}

// Receive returns the connection that another process sends.
func Receive(from *net.UnixConn, timeout time.Duration) (*net.TCPConn, error) {
	if err := from.SetReadDeadline(time.Now().Add(timeout)); err != nil {
		return nil, err
	}
	const descriptorSize = 4
	control := make([]byte, syscall.CmsgSpace(descriptorSize))
	_, n, _, _, err := from.ReadMsgUnix(make([]byte, 1), control)
	if err != nil {
		return nil, fmt.Errorf("receive a connection: %w", err)
	}
	messages, err := syscall.ParseSocketControlMessage(control[:n])
	var descriptors []int
	if len(messages) == 1 {
		descriptors, err = syscall.ParseUnixRights(&messages[0])
	}
	var file *os.File
	for _, fd := range descriptors {
		file = os.NewFile(uintptr(fd), "a received connection")
		defer file.Close()
	}
	if len(descriptors) != 1 {
		return nil, errors.Join(fmt.Errorf("receive a connection: got %d descriptors", len(descriptors)), err)
	}
	c, err := net.FileConn(file)
	if err != nil {
		return nil, fmt.Errorf("receive a connection: %w", err)
	}
	tcp, ok := c.(*net.TCPConn)
	if err := from.SetReadDeadline(time.Time{}); err != nil || !ok {
		return nil, errors.Join(errors.New("receive a connection: it is not a usable TCP connection"), err, c.Close())
	}
	return tcp, nil
}
