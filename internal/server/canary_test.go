package server_test

import (
	"fmt"
	"net/http"
	"testing"
)

// A dialog may stay open while its canary fails and another one starts.
func TestEndingACanaryChecksItsID(t *testing.T) {
	for _, path := range []string{"/v1/canary/promote", "/v1/canary/abort"} {
		b, params := exampleCluster(t)
		startCanary(b, params)
		d := newDaemon(t, b)
		c, _ := d.Current()
		d.expect(http.StatusConflict, fileToken, http.MethodPost, path, fmt.Sprintf(`{"canary": %d, "force": true}`, c.Canary.ID-1))
		d.expect(http.StatusOK, fileToken, http.MethodPost, path, fmt.Sprintf(`{"canary": %d, "force": true}`, c.Canary.ID))
	}
}
