// Command app is the application used by several tests. It misbehaves on
// request in ways that real applications do, and accepts only its own hostname,
// as Django and Rails do.
package main

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/netutil"
)

func main() {
	name, err := os.Hostname()
	if err != nil {
		log.Fatal(err)
	}
	if os.Getenv("LEAK") != "" {
		leak()
	}
	if job := os.Getenv("JOB"); job != "" {
		takeJobOnSignal(job)
	}
	if os.Getenv("PLAIN") != "" {
		log.Fatal(servePlain(name))
	}
	if dir := os.Getenv("APPLICATION"); dir != "" {
		log.Fatal(serveApplication(dir))
	}
	if os.Getenv("SHOP") != "" {
		serveShop()
		return
	}
	if backend := os.Getenv("BACKEND"); backend != "" {
		log.Fatal(serveFront(backend))
	}
	if os.Getenv("NAMED") != "" {
		log.Fatal(serveNamed(name))
	}
	held := bytes.Repeat([]byte{1}, number("HOLD_MIB")<<20)
	defer runtime.KeepAlive(held)
	for range number("BUSY_THREADS") {
		go func() {
			for {
			}
		}()
	}
	own := os.Getenv("OWN_HOST")
	mux := http.NewServeMux()
	for path, h := range map[string]http.HandlerFunc{
		"/": echo, "/socket": socket, "/chat.Chat/Talk": talk, "/status/{status}": status, "/hang": hang, "/abort": abort, "/headers": headers, "/die": die, "/long": long,
		"/me":     func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.Header.Get("Cookie")) },
		"/insert": insert, "/page": page, "/assets/{name}": asset,
		"/up": func(http.ResponseWriter, *http.Request) {},

		"/health/{instance}": health,
		"/say": func(_ http.ResponseWriter, r *http.Request) {
			fmt.Println(r.URL.Query().Get("text"))
			os.Exit(3)
		},
	} {
		mux.HandleFunc(path, func(w http.ResponseWriter, r *http.Request) {
			host, _, _ := strings.Cut(r.Host, ":")
			if own != "" && host != own {
				http.Error(w, "unknown host "+r.Host, http.StatusBadRequest)
				return
			}
			w.Header().Set("X-Instance", name)
			if r.URL.Path == os.Getenv("HANGS_AT") {
				hang(w, r)
				return
			}
			h(w, r)
		})
	}
	server := &http.Server{Handler: mux, Protocols: &http.Protocols{}}
	server.Protocols.SetHTTP1(true)
	// gRPC uses HTTP/2 with prior knowledge.
	server.Protocols.SetUnencryptedHTTP2(true)
	l, err := net.Listen("tcp", ":4000")
	if err != nil {
		log.Fatal(err)
	}
	if workers := number("WORKERS"); workers > 0 {
		// Like gunicorn, accept a connection only when a worker is free.
		l = netutil.LimitListener(l, workers)
		server.SetKeepAlivesEnabled(false)
	}
	log.Fatal(server.Serve(l))
}

// number returns the integer value of an environment variable, or 0 if it is
// unset.
func number(name string) int {
	n, err := strconv.Atoi(cmp.Or(os.Getenv(name), "0"))
	if err != nil {
		log.Fatal(err)
	}
	return n
}

// echo responds with the host, URI and headers of the request.
func echo(w http.ResponseWriter, r *http.Request) {
	said := []string{"Host=" + r.Host, "URI=" + r.URL.RequestURI()}
	for name, values := range r.Header {
		said = append(said, name+"="+strings.Join(values, "+"))
	}
	slices.Sort(said)
	fmt.Fprint(w, strings.Join(said, "\n"))
}

// socket echoes data on an upgraded connection, like a WebSocket.
func socket(w http.ResponseWriter, _ *http.Request) {
	conn, data, err := http.NewResponseController(w).Hijack()
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	defer conn.Close()
	fmt.Fprint(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
	_, _ = io.Copy(conn, data)
}

// talk echoes each message of a gRPC stream.
func talk(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/grpc")
	w.Header().Set("Trailer", "Grpc-Status")
	for buffer := make([]byte, 4); ; {
		if _, err := io.ReadFull(r.Body, buffer); err != nil {
			break
		}
		_, _ = w.Write(buffer)
		_ = http.NewResponseController(w).Flush()
	}
	w.Header().Set("Grpc-Status", "0")
}

func status(w http.ResponseWriter, r *http.Request) {
	code, err := strconv.Atoi(r.PathValue("status"))
	if err != nil {
		code = http.StatusBadRequest
	}
	w.WriteHeader(code)
}

// health logs a health check, which passes only if its path ends with $INSTANCE.
func health(w http.ResponseWriter, r *http.Request) {
	fmt.Println(r.URL.Path)
	if r.PathValue("instance") != os.Getenv("INSTANCE") {
		http.NotFound(w, r)
	}
}

func hang(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }

func abort(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }

func headers(w http.ResponseWriter, r *http.Request) {
	kib, _ := strconv.Atoi(r.URL.Query().Get("kib"))
	w.Header().Set("X-Large", strings.Repeat("x", kib<<10))
	fmt.Fprint(w, len(r.Header.Get("Cookie")), r.Header["Api_key"])
}

// die allocates memory until the kernel kills the process.
func die(http.ResponseWriter, *http.Request) {
	var all [][]byte
	for {
		block := make([]byte, 1<<20)
		for n := range block {
			block[n] = 1
		}
		all = append(all, block)
		if len(all) > 1<<12 {
			log.Fatal("there is no limit")
		}
	}
}

// long streams a response for the duration given in the request.
func long(w http.ResponseWriter, r *http.Request) {
	seconds, _ := strconv.Atoi(r.URL.Query().Get("seconds"))
	for n := range seconds * 5 {
		fmt.Fprintln(w, n)
		if err := http.NewResponseController(w).Flush(); err != nil {
			return
		}
		time.Sleep(200 * time.Millisecond)
	}
	fmt.Fprint(w, "end")
}
