package certs_test

import (
	"fmt"
	"testing"

	"github.com/supervisord/supervisord/internal/ingress/certs"
	"github.com/supervisord/supervisord/internal/testkit/crashtest"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

func TestCrashPointsWhileStoringCertificate(t *testing.T) {
	testenv.CI(t)
	serve := func(dir string, n int) error {
		files := certs.NewFiles(dir)
		pair, err := files.Put(fmt.Append(nil, "chain ", n), fmt.Append(nil, "key ", n))
		if err != nil {
			return err
		}
		return files.Remember("shop.test", pair)
	}
	recall := func(t *testing.T, dir string, least, most int) {
		t.Helper()
		_, chain, key, err := certs.NewFiles(dir).Recall("shop.test")
		for n := least; n <= most; n++ {
			if (n == 0 && err != nil) || (string(chain) == fmt.Sprint("chain ", n) && string(key) == fmt.Sprint("key ", n)) {
				return
			}
		}
		t.Errorf("got %q and %q (%v), want a pair from %d to %d", chain, key, err, least, most)
	}
	crashtest.Run(t, crashtest.Scenario{
		Run: func(dir string, ack func()) error {
			for n := range 2 {
				if err := serve(dir, n+1); err != nil {
					return err
				}
				ack()
			}
			return nil
		},
		Check: func(t *testing.T, dir string, acked int) {
			recall(t, dir, acked, acked+1)
			if err := serve(dir, acked+1); err != nil {
				t.Fatal(err)
			}
			recall(t, dir, acked+1, acked+1)
		},
	})
}
