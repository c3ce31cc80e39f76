package main

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
)

// insert adds a row over a new connection, so that every request needs a valid password. The image
// must have psql.
func insert(w http.ResponseWriter, r *http.Request) {
	const statement = "INSERT INTO logins VALUES (session_user, current_user)"
	out, err := exec.CommandContext(r.Context(), "psql", "-w", "-c", statement, os.Getenv("DATABASE_URL")).CombinedOutput()
	if err != nil {
		http.Error(w, fmt.Sprintf("%v: %s", err, out), http.StatusInternalServerError)
		return
	}
	fmt.Fprintln(w, "inserted")
}
