// Orders runs the shell command in $ORDER for each request to /order, and responds with 500 if the command fails.
package main

import (
	"log"
	"net/http"
	"os"
	"os/exec"
)

func main() {
	http.HandleFunc("/", func(http.ResponseWriter, *http.Request) {})
	http.HandleFunc("/order", func(w http.ResponseWriter, r *http.Request) {
		if out, err := exec.CommandContext(r.Context(), "sh", "-c", os.Getenv("ORDER")).CombinedOutput(); err != nil {
			http.Error(w, string(out), http.StatusInternalServerError)
		}
	})
	log.Fatal(http.ListenAndServe(":4000", nil))
}
