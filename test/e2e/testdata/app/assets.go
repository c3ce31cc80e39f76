package main

import (
	"fmt"
	"net/http"
	"os"
)

// script returns the name of the only asset that this build of the application has.
func script() string { return "app-" + os.Getenv("BUILD") + ".js" }

// page responds with the path of its script.
func page(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "/assets/", script()) }

func asset(w http.ResponseWriter, r *http.Request) {
	if r.PathValue("name") != script() {
		http.NotFound(w, r)
		return
	}
	fmt.Fprint(w, "// ", script())
}
