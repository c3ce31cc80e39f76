// Orders runs the shell command in $ORDER for each request to /order, and responds with 500 if the command fails.
// The request's parameter n replaces the word NUMBER in the command.
package main

import (
	"log"
	"net/http"
	"os"
	"os/exec"
	"strconv"
	"strings"
)

func main() {
	http.HandleFunc("/", func(http.ResponseWriter, *http.Request) {})
	http.HandleFunc("/order", func(w http.ResponseWriter, r *http.Request) {
		n, err := strconv.Atoi(r.FormValue("n"))
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		order := strings.ReplaceAll(os.Getenv("ORDER"), "NUMBER", strconv.Itoa(n))
		if out, err := exec.CommandContext(r.Context(), "sh", "-c", order).CombinedOutput(); err != nil {
			http.Error(w, string(out), http.StatusInternalServerError)
		}
	})
	log.Fatal(http.ListenAndServe(":4000", nil))
}
