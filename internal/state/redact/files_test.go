package redact_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/redact"
)

func TestEveryShapeOfSecretFileIsRedacted(t *testing.T) {
	var large strings.Builder
	for n := 0; large.Len() < 255<<10; n++ {
		fmt.Fprintf(&large, "Mk7q%060d\n", n)
	}
	long := strings.ReplaceAll(large.String(), "\n", "")
	for shape, tc := range map[string]struct{ file, logged string }{
		"pgpass":        {file: "db:5432:app:app:Mk7q-first\ndb:5432:*:admin:Mk7q-second\n"},
		"its password":  {"db:5432:app:app:Mk7q-first\ndb:5432:*:admin:Mk7q-second\n", "Mk7q-second"},
		"YAML":          {"stripe: Mk7q-one\nb: 'Mk7q two'\n", "Mk7q-one, Mk7q two"},
		"JSON":          {`{"a":"Mk7q-one","b":"Mk7q-two"}`, "Mk7q-one Mk7q-two"},
		"netrc":         {"machine a login b password Mk7q-one\n", "Mk7q-one"},
		"short lines":   {file: "Mk7q-one\nMk7q-two\n"},
		"padded base64": {file: "Mk7qAAAAAAA=\nMk7qBBBBBB==\n"},
		"Windows":       {"\ufeffMk7q-one\r\nMk7q-two\r\n", "Mk7q-one Mk7q-two"},
		"UTF-16":        {"\xff\xfeM\x00k\x007\x00q\x00-\x00o\x00n\x00e\x00", "Mk7q-one"},
		"large":         {large.String(), large.String()[large.Len()-650:]},
		"one long line": {long, long[16<<10 : 32<<10]},
	} {
		c := cluster()
		c.Spec.Inputs.Files = append(c.Spec.Inputs.Files, state.InputFile{Kind: state.InputSecret, Data: []byte(tc.file)})
		if tc.logged == "" {
			tc.logged = tc.file
		}
		// A large file must not displace the secrets of earlier revisions.
		if got := redact.Of(c).Text(tc.logged + " rotated-since"); strings.Contains(got, "Mk7q") || strings.Contains(got, "rotated") {
			t.Errorf("%s: got %.200q", shape, got)
		}
	}
}

func TestAddressesInASecretFileStayReadable(t *testing.T) {
	c := cluster()
	const file = "bind 127.0.0.1\nupstream: 10.0.0.2:9371\nallow 10.0.0.0/24\nrequirepass Mk7q-one\n"
	c.Spec.Inputs.Files = append(c.Spec.Inputs.Files, state.InputFile{Kind: state.InputSecret, Data: []byte(file)})
	const public = "http://127.0.0.1:9370/ 10.0.0.2:9371 10.0.0.0/24 "
	if got := redact.Of(c).Text(public + "Mk7q-one"); got != public+redact.Mark {
		t.Errorf("got %q", got)
	}
}

type inputError struct{}

func (inputError) Error() string  { return "a.yml:1:1: Mk7q" }
func (inputError) Public() string { return "a.yml:1:1: invalid" }

func TestRejectionUsesPublicForms(t *testing.T) {
	err := fmt.Errorf("parse: %w", errors.Join(inputError{}, errors.New("key.txt is empty"), inputError{}))
	if got, want := redact.Rejection(err), "a.yml:1:1: invalid\nkey.txt is empty\na.yml:1:1: invalid"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
