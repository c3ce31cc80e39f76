package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/internal/cluster/membership"
	"github.com/supervisord/supervisord/supervisor/api"
)

func TestErrorsAreReportedWithACodeAndAHint(t *testing.T) {
	drain := &cobra.Command{Use: "drain"}
	hosts := &cobra.Command{Use: "hosts"}
	root := &cobra.Command{Use: "supervisord"}
	hosts.AddCommand(drain)
	root.AddCommand(hosts)
	for _, c := range []struct {
		name string
		err  error
		code int
		want string
	}{
		{"a failure", errors.New("no space left"), 1, "supervisord: hosts drain: no space left\n"},
		{"an interrupt", fmt.Errorf("web1: %w. It continues", context.Canceled), 1, "supervisord: hosts drain: web1: interrupted. It continues\n"},
		{"wrong usage", Usage(errors.New("want HOST")), 2, "supervisord: hosts drain: want HOST\nhint: supervisord hosts drain --help\n"},
		{"an invalid file", Invalid(errors.New("a.yml is invalid")), 2, "supervisord: hosts drain: a.yml is invalid\n"},
		{"reported already", Usage(ErrReported), 2, ""},
		{"refused here", Refused("it is the only host", "add one"), 4, "supervisord: hosts drain: it is the only host\nhint: add one\n"},
		{"no leader", fmt.Errorf("drain: %w", api.ErrUnavailable), 6, "supervisord: hosts drain: drain: temporarily unavailable\n"},
		{"a host that has left", membership.ErrLeft, 7, "supervisord: hosts drain: " + membership.ErrLeft.Error() + "\n"},
	} {
		t.Run(c.name, func(t *testing.T) {
			var b strings.Builder
			Env{Err: &b}.Report(drain, c.err)
			if b.String() != c.want || ExitCode(c.err) != c.code {
				t.Errorf("%d, %q; want %d, %q", ExitCode(c.err), b.String(), c.code, c.want)
			}
		})
	}
}
