package listen

import (
	"bytes"
	"encoding/pem"
	"os"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/testkit/crashtest"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/raftstore/pki"
)

func TestCrashPointsWhileStoringCA(t *testing.T) {
	testenv.CI(t)
	open := func(dir string) *Own {
		return &Own{Dir: dir, Host: "a", Now: time.Now, Authority: func() pki.Authority { return pki.Authority{} }}
	}
	crashtest.Run(t, crashtest.Scenario{
		Durable: true,
		Run: func(dir string, ack func()) error {
			_, err := open(dir).get(nil)
			if err == nil {
				ack()
			}
			return err
		},
		Check: func(t *testing.T, dir string, acked int) {
			own := open(dir)
			published, readErr := os.ReadFile(own.CAFile())
			served, err := own.get(nil)
			if err != nil {
				t.Fatal(err)
			}
			if ca, _ := pem.Decode(published); (acked > 0 || readErr == nil) && (ca == nil || !bytes.Equal(ca.Bytes, served.Certificate[1])) {
				t.Errorf("clients no longer trust the API: %v", readErr)
			}
		},
	})
}
