package sandbox

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/rehearsal"
	"github.com/supervisord/supervisord/internal/state"
)

type peerFunc func(ctx context.Context, address string, order json.RawMessage, to io.Writer) error

func (f peerFunc) RehearseMigrations(ctx context.Context, address string, order json.RawMessage, to io.Writer) error {
	return f(ctx, address, order, to)
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

// twoDatabases returns a cluster in which the hosts a and b each have the dump of a database, and a spec with
// a job for each database and one for neither.
func twoDatabases() (state.Cluster, state.Spec) {
	c := state.New()
	c.Spec.Services = map[string]state.Service{}
	spec := state.Spec{Services: map[string]state.Service{"assets": {Name: "assets", Replicas: 1, Job: &state.Job{}}}}
	for _, host := range []string{"a", "b"} {
		db, job := "db-"+host, "migrate-"+host
		c.Hosts = c.Hosts.Put(host, state.Host{Name: host, Peer: host + ":7946", Format: state.Format})
		c.Backups = c.Backups.Put(state.BackupKey(db, db+"-1"), state.BackupRecord{
			ID: db + "-1", Service: db, Engine: "postgres", Host: host, Copies: []string{"/backups"},
		})
		c.Spec.Services[db] = state.Service{Name: db, Container: state.Container{Image: "postgres:16"}, Backup: &state.Backup{Engine: "postgres"}}
		spec.Services[db] = c.Spec.Services[db]
		spec.Services[job] = state.Service{
			Name: job, Replicas: 1, Job: &state.Job{}, Container: state.Container{Image: job}, DependsOn: []state.Dependency{{Service: db}},
		}
	}
	return c, spec
}

func TestRehearseRunsEachOrderWhereItsBackupIs(t *testing.T) {
	for _, private := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			// The remote job is quiet for longer than the silence limit.
			jobs := map[string]fakeJob{"migrate-a": {exitCode: 1}, "migrate-b": {takes: 3 * silenceLimit, output: row}}
			a, b := newRig(jobs), newRig(jobs)
			k := Cluster{Name: "a", Here: a.Host, Peers: peerFunc(func(ctx context.Context, address string, o json.RawMessage, to io.Writer) error {
				b.called("call " + address)
				return b.Serve(ctx, o, to)
			})}
			c, spec := twoDatabases()
			report, err := k.Rehearse(t.Context(), c, spec, private, a.send)
			if err != nil || len(report.Databases) != 2 || report.Result != rehearsal.Failed || !slices.Equal(report.Skipped, []string{"assets"}) {
				t.Fatalf("got %+v, %v, want a failure with two databases and a skipped job", report, err)
			}
			want := []rehearsal.Job{{Service: "migrate-b", Result: rehearsal.Passed, Seconds: 180}}
			if got := report.Databases[1]; got.Host != "b" || !reflect.DeepEqual(got.Jobs, want) {
				t.Errorf("the remote result is %+v, want the jobs %+v", got, want)
			}
			if slices.Contains(a.output(), row) == private {
				t.Errorf("the output is %q, and private is %v", a.output(), private)
			}
			a.wantCalls(t, "prepare, restore, settle, start migrate-a in copy, close, discard, release")
			b.wantCalls(t, "call b:7946, prepare, restore, settle, start migrate-b in copy, close, discard, release")
		})
	}
}

func TestRehearseRejectsWhatHasNoPlan(t *testing.T) {
	_, err := Cluster{}.Rehearse(t.Context(), state.New(), state.Spec{}, false, nil)
	if e, ok := errors.AsType[*exchange.Error](err); !ok || e.Status != http.StatusConflict {
		t.Errorf("the error is %v, want a conflict", err)
	}
}

func TestFaultyPeerEndsTheRehearsal(t *testing.T) {
	const update, result = `{"update":{"phase":"restore"}}` + "\n", `{"result":{"result":"passed"}}` + "\n"
	for name, c := range map[string]struct {
		sends string
		// hangs leaves the response open after that. Otherwise, the call returns err.
		hangs bool
		err   error
		want  string
	}{
		"silent":                 {hangs: true, want: "the host sent nothing for 1m0s"},
		"silent after an update": {sends: update, hangs: true, want: "the host sent nothing for 1m0s"},
		"no result":              {sends: update, want: "the response has no result"},
		"half of a result":       {sends: result[:20], want: "the response has no result"},
		"truncated":              {sends: update + result, err: io.ErrUnexpectedEOF, want: "unexpected EOF"},
		"not JSON":               {sends: "<html>\n", want: "decode the response"},
		"too large":              {sends: `{"update":{"output":"` + strings.Repeat("x", maxMessage) + "\"}}\n", want: "decode the response"},
	} {
		inBubble(t, name, func(t *testing.T) {
			a := newRig(nil)
			k := Cluster{Name: "a", Here: a.Host, Peers: peerFunc(func(ctx context.Context, _ string, _ json.RawMessage, to io.Writer) error {
				if _, err := io.WriteString(to, c.sends); err != nil {
					return err
				}
				if c.hangs {
					<-ctx.Done()
					return ctx.Err()
				}
				return c.err
			})}
			cluster, spec := twoDatabases()
			began := time.Now()
			_, err := k.Rehearse(t.Context(), cluster, spec, false, a.send)
			wantError(t, err, "rehearse db-b on b: "+c.want)
			if waited := time.Since(began) - restoreTime; waited > silenceLimit {
				t.Errorf("the rehearsal has waited %s for its peer", waited)
			}
		})
	}
}

func TestCancellationReachesThePeer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newRig(map[string]fakeJob{"migrate:2": {takes: forever}})
		k := Cluster{Peers: peerFunc(func(ctx context.Context, _ string, o json.RawMessage, to io.Writer) error {
			return errors.New("remote: " + b.Serve(ctx, o, to).Error())
		})}
		interrupted := errors.New("interrupted")
		ctx, cancel := context.WithTimeoutCause(t.Context(), 2*silenceLimit, interrupted)
		defer cancel()
		if _, err := k.runOn(ctx, "b:7946", orderOf("migrate:2"), b.send); !errors.Is(err, interrupted) {
			t.Errorf("the error is %v, want the cause", err)
		}
		b.wantCalls(t, "prepare, restore, settle, start migrate:2 in copy, close, discard, release")
	})
}

func TestServeStopsIfItCannotSend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, began := newRig(map[string]fakeJob{"migrate:2": {takes: forever}}), time.Now()
		order, err := json.Marshal(orderOf("migrate:2"))
		if err != nil {
			t.Fatal(err)
		}
		const connected = 10 * time.Second
		err = b.Serve(t.Context(), order, writerFunc(func(p []byte) (int, error) {
			if time.Since(began) >= connected {
				return 0, io.ErrClosedPipe
			}
			return len(p), nil
		}))
		if !errors.Is(err, io.ErrClosedPipe) || time.Since(began) != connected {
			t.Errorf("got %v after %s, want the write's error after %s", err, time.Since(began), connected)
		}
		b.wantCalls(t, "prepare, restore, settle, start migrate:2 in copy, close, discard, release")
	})
}

func TestServeRejectsAnInvalidOrder(t *testing.T) {
	b := newRig(nil)
	wantError(t, b.Serve(t.Context(), json.RawMessage(`{"jobs": 1}`), io.Discard), "decode the order")
	b.wantCalls(t, "")
}
