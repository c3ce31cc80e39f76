package seal_test

import (
	"bytes"
	"testing"

	"github.com/supervisord/supervisord/internal/cluster/seal"
	"github.com/supervisord/supervisord/internal/testkit/crashtest"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

func TestCrashPointsWhileStoringKey(t *testing.T) {
	testenv.CI(t)
	key := bytes.Repeat([]byte{7}, seal.Size)
	crashtest.Run(t, crashtest.Scenario{
		Durable: true,
		Run: func(dir string, ack func()) error {
			// The second time replaces the file.
			for range 2 {
				if _, err := seal.New(dir).Add(key); err != nil {
					return err
				}
				ack()
			}
			return nil
		},
		Check: func(t *testing.T, dir string, acked int) {
			id, err := seal.New(t.TempDir()).Add(key)
			if err != nil {
				t.Fatal(err)
			}
			ring := seal.New(dir)
			if got, err := ring.Key(id); (acked > 0 || err == nil) && !bytes.Equal(got, key) {
				t.Errorf("the key is lost or has changed: %v", err)
			}
			if _, err := ring.Add(key); err != nil || !ring.Has(id) {
				t.Errorf("the key cannot be stored again: %v", err)
			}
		},
	})
}
