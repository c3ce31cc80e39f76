package dump

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/backup"
)

type execFunc func(context.Context, Command) (int, error)

func (f execFunc) Exec(ctx context.Context, c Command) (int, error) { return f(ctx, c) }

// frozen is a server that reads its input but never responds.
func frozen(ctx context.Context, c Command) (int, error) {
	for c.Stdin != nil && ctx.Err() == nil {
		if _, err := c.Stdin.Read(make([]byte, 4096)); err != nil {
			break
		}
	}
	<-ctx.Done()
	return 0, ctx.Err()
}

func TestEveryStepHasAStallLimit(t *testing.T) {
	const into = RestorePrefix + "1"
	c := backup.Content{Databases: []backup.Database{{Name: "shop"}}}
	steps := map[string]func(context.Context, Engine) error{
		"ready":   func(ctx context.Context, e Engine) error { return e.Ready(ctx) },
		"account": func(ctx context.Context, e Engine) error { return e.CheckRestore(ctx, c) },
		"dump":    func(ctx context.Context, e Engine) error { _, err := e.Dump(ctx, io.Discard); return err },
		"load": func(ctx context.Context, e Engine) error {
			_, err := e.Load(ctx, strings.NewReader("x"), c, into)
			return err
		},
		"check": func(ctx context.Context, e Engine) error { return e.Check(ctx, c, into) },
		"swap":  func(ctx context.Context, e Engine) error { _, err := e.Swap(ctx, into, c); return err },
		"drop":  func(ctx context.Context, e Engine) error { return e.Drop(ctx, into) },
	}
	for _, engine := range []string{"postgres", "mysql", "redis"} {
		for name, step := range steps {
			t.Run(engine+"/"+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					e, err := New(Options{Engine: engine}, execFunc(frozen))
					if err != nil {
						t.Fatal(err)
					}
					start := time.Now()
					err = step(t.Context(), e)
					if took := time.Since(start); !errors.Is(err, ErrStalled) || took < defaultStall || took > 2*defaultStall {
						t.Errorf("after %s: %v", took, err)
					}
				})
			})
		}
	}
}

func TestASlowStepIsNotAStall(t *testing.T) {
	for name, exec := range map[string]execFunc{
		"output trickles": func(ctx context.Context, c Command) (int, error) {
			for range 100 {
				time.Sleep(time.Minute)
				if _, err := io.WriteString(c.Stdout, " "); err != nil {
					return 0, err
				}
			}
			return 0, ctx.Err()
		},
		"the server is working": func(ctx context.Context, c Command) (int, error) {
			query, err := io.ReadAll(c.Stdin)
			if string(query) == pgWorking {
				_, err = io.WriteString(c.Stdout, "1\n")
			} else {
				time.Sleep(100 * time.Minute)
			}
			return 0, errors.Join(err, ctx.Err())
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				e, err := NewUnshared(Options{Engine: "postgres"}, exec)
				if err == nil {
					err = e.Ready(t.Context())
				}
				if err != nil {
					t.Error(err)
				}
			})
		})
	}
}

func TestRestrictedText(t *testing.T) {
	long := strings.Repeat("x", 64<<10) + "\\restrict key\n"
	kept := "SELECT 1;\n\\\\restrict row\n" + long + "\\.\n"
	got, err := io.ReadAll(iotest.HalfReader(restricted(strings.NewReader("\\restrict key\n" + kept + "\\unrestrict key"))))
	first, rest, _ := strings.Cut(string(got), "\n")
	if err != nil || !restrictLine.MatchString(first) || first == `\restrict key` || rest != kept {
		t.Errorf("first line %q, %d of %d bytes, %v", first, len(rest), len(kept), err)
	}
	broken := errors.New("the archive is truncated")
	if _, err := io.ReadAll(restricted(iotest.ErrReader(broken))); !errors.Is(err, broken) {
		t.Errorf("error %v, want the reader's", err)
	}
}
