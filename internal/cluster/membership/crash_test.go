package membership

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/testkit/crashtest"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/raftstore"
	"github.com/supervisord/supervisord/raftstore/pki"
)

// Init stores the server ID, the identity and the record. A renewal and a start then replace the last two.
func TestCrashPointsWhileStoringIdentity(t *testing.T) {
	testenv.CI(t)
	initialize := func(dir string) error {
		_, err := Init(context.Background(), InitOptions{StateDir: dir, Host: "a", Advertise: "127.0.0.1", TokenTTL: time.Hour})
		return err
	}
	rewrite := func(dir string) error {
		record, readErr := Read(dir)
		identity, loadErr := pki.LoadIdentity(IdentityPath(dir))
		if err := errors.Join(readErr, loadErr); err != nil {
			return err
		}
		certified, certErr := identity.ID()
		if id, err := raftstore.ServerID(dir); err != nil || id != certified || record == nil {
			return errors.Join(errors.New("the server ID, the certificate and the record do not match"), certErr, err)
		}
		return record.keep(dir, identity)
	}
	crashtest.Run(t, crashtest.Scenario{
		Durable: true,
		Run: func(dir string, ack func()) error {
			for _, step := range []func(string) error{initialize, rewrite} {
				if err := step(dir); err != nil {
					return err
				}
				ack()
			}
			return nil
		},
		Check: func(t *testing.T, dir string, acked int) {
			if err := initialize(dir); !errors.Is(err, ErrMember) && (err != nil || acked > 0) {
				t.Fatalf("a second init: %v", err)
			}
			if err := rewrite(dir); err != nil {
				t.Error(err)
			}
		},
	})
}
