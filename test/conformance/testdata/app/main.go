// Command app is the only program in the conformance scenarios' image.
//
//	serve       listen after $WARMUP, and respond with $SERVICE and the time since when
//	migrate     write /shared/schema and exit
//	health      fail unless this container listens
//	write TEXT  append TEXT to each file in $DATA
//	describe F  append $OWN to the file F
//	look        print facts about $DATA, $FILES and $NAMES as JSON
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"
)

func main() {
	var err error
	switch os.Args[1] {
	case "serve":
		err = serve()
	case "migrate":
		// A dependent that does not wait for the job starts during this pause.
		time.Sleep(500 * time.Millisecond)
		err = os.WriteFile("/shared/schema", []byte("migrated"), 0o644)
	case "health":
		_, _, err = call("127.0.0.1")
	case "write":
		err = write(os.Getenv("DATA"), os.Args[2])
	case "describe":
		err = write(os.Args[2], "own="+os.Getenv("OWN"))
	case "look":
		err = look()
	}
	if err != nil {
		log.Fatal(err)
	}
}

func serve() error {
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM, syscall.SIGINT)
	go func() { <-stop; os.Exit(0) }()
	go denyNames()
	if warmup, err := time.ParseDuration(os.Getenv("WARMUP")); err == nil {
		time.Sleep(warmup)
	}
	since := time.Now().UTC().Format(time.RFC3339Nano)
	listener, err := net.Listen("tcp", ":8000")
	for err == nil {
		var conn net.Conn
		if conn, err = listener.Accept(); err == nil {
			fmt.Fprintln(conn, os.Getenv("SERVICE"), since)
			conn.Close()
		}
	}
	return err
}

// denyNames is the DNS server to which Docker forwards unknown names. Without a response,
// each lookup of such a name would wait for its timeouts.
func denyNames() {
	conn, err := net.ListenPacket("udp", "127.0.0.1:53")
	for query := make([]byte, 4096); err == nil; {
		var n int
		var client net.Addr
		if n, client, err = conn.ReadFrom(query); err == nil && n > 3 {
			// Set the flags for a response, available recursion and NXDOMAIN.
			query[2], query[3] = query[2]|0x80, 0x83
			_, err = conn.WriteTo(query[:n], client)
		}
	}
	log.Print(err)
}

func call(host string) (service, since string, err error) {
	conn, err := net.DialTimeout("tcp", host+":8000", 30*time.Second)
	if err != nil {
		return "", "", err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(30 * time.Second)); err != nil {
		return "", "", err
	}
	_, err = fmt.Fscanln(conn, &service, &since)
	return service, since, err
}

func write(files, text string) error {
	for name := range strings.FieldsSeq(files) {
		f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
		if err != nil {
			return err
		}
		_, err = io.WriteString(f, text+" ")
		if err := errors.Join(err, f.Close()); err != nil {
			return err
		}
	}
	return nil
}

// look fails if this container does not listen yet.
func look() error {
	_, since, err := call("127.0.0.1")
	if err != nil {
		return err
	}
	facts := map[string]string{"since": since}
	for _, name := range strings.Fields(os.Getenv("DATA") + " " + os.Getenv("FILES")) {
		facts["file."+name] = "missing"
		if info, err := os.Stat(name); err == nil {
			text, _ := os.ReadFile(name) // A directory has no text.
			owner := info.Sys().(*syscall.Stat_t)
			facts["file."+name] = fmt.Sprintf("%s %d:%d %q", info.Mode(), owner.Uid, owner.Gid, strings.TrimSpace(string(text)))
		}
	}
	for _, name := range strings.Fields(os.Getenv("NAMES")) {
		service, _, err := call(name)
		if _, unknown := errors.AsType[*net.DNSError](err); unknown {
			service = "unresolved"
		} else if err != nil {
			service = "unreachable"
		}
		facts["reaches."+name] = service
	}
	return json.NewEncoder(os.Stdout).Encode(facts)
}
