// Command ui prints the OpenAPI document, from which lint.js derives the web UI's types.
package main

import (
	"fmt"
	"log"
	"log/slog"
	"net/http"
	"net/http/httptest"

	"github.com/supervisord/supervisord/internal/server"
	"github.com/supervisord/supervisord/internal/server/apitest"
	"github.com/supervisord/supervisord/internal/server/auth"
)

func main() {
	backend := apitest.New()
	handler, err := server.Handler(backend.API(), server.Options{Log: slog.Default(), Now: backend.Now, SignIns: &auth.SignInDesk{}})
	if err != nil {
		log.Fatalf("create the API: %v", err)
	}
	response := httptest.NewRecorder()
	handler.ServeHTTP(response, httptest.NewRequest(http.MethodGet, "http://localhost/v1/openapi.json", nil))
	if response.Code != http.StatusOK {
		log.Fatalf("get the OpenAPI document: status %d: %s", response.Code, response.Body)
	}
	fmt.Print(response.Body)
}
