package compose

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// marker starts every secret, so that a truncated one is found too.
const marker = "Mk7q"

// rejected returns the problems of a compose file in a project whose variable SECRET has
// a secret value.
func rejected(t *testing.T, text string) []*Error {
	t.Helper()
	files := fstest.MapFS{"srv/acme/.env": {Data: []byte("SECRET=" + marker + "-variable\nSHORT=" + marker + "\n")}}
	if _, err := Parse(t.Context(), name, []byte(text), Options{Dir: "/srv/acme", FS: files}); err != nil {
		return problemsIn(t, err)
	}
	return nil
}

// withKey returns a compose file that sets the key at a path of Keys.
func withKey(path, value string) string {
	parts := strings.Split(path, ".")
	for i, part := range slices.Backward(parts) {
		switch {
		case part == "[]":
			value = "[" + value + "]"
		case strings.HasSuffix(part, "[]"):
			value = fmt.Sprintf("{%s: [%s]}", strings.TrimSuffix(part, "[]"), value)
		case i == 2 && parts[0] == "services" && part != "image":
			value = fmt.Sprintf("{image: app, %s: %s}", part, value)
		case i == 0 && parts[0] != "services":
			value = fmt.Sprintf("{services: {web: {image: app}}, %s: %s}", part, value)
		default:
			value = fmt.Sprintf("{%s: %s}", strings.ReplaceAll(part, "NAME", "web"), value)
		}
	}
	return value
}

func TestNoKeyRevealsItsValue(t *testing.T) {
	t.Parallel()
	values := []string{
		`'PASSWORD=\" Mk7q-literal'`, `"${SECRET}"`, `["${SECRET}", "a Mk7q-item\n"]`, `{PASSWORD=Mk7q-key: [], a: "Mk7q-field\n"}`,
	}
	if !testenv.IsFull() {
		values = values[:1]
	}
	problems := 0
	for _, k := range Keys() {
		for _, value := range values {
			for _, e := range rejected(t, withKey(k.Path, value)) {
				if problems++; strings.Contains(e.Error(), marker) {
					t.Errorf("%s: %s\n%s", k.Path, value, e)
				}
			}
		}
	}
	if problems < len(Keys())/2 {
		t.Errorf("only %d problems for %d keys", problems, len(Keys()))
	}
}

func TestMistypedSecretsAreNotQuoted(t *testing.T) {
	const service = "services:\n  web:\n    image: app\n    "
	for _, tc := range []struct{ text, want, public string }{
		{
			"environment:\n      DB_PASSWORD=Mk7q-dash",
			"5:7: services.web.environment: invalid value: want a mapping or a list of NAME=value",
			"5:7: services.web.environment: invalid: want a mapping or a list of NAME=value",
		},
		{"environment: {A: *Mk7q-alias}", `starts with "*"`, "invalid YAML"},
		{"environment: {A: !Mk7q-tag }", `starts with "!"`, "services.web.environment: not supported"},
		{"environment: {A: !Mk7q }", `starts with "!"`, "services.web.environment: not supported"},
		{"environment: {A=Mk7q-key}", "environment.A=…: missing variable name", "services.web.environment: missing"},
		{"DB_PASSWORD:Mk7q-key: x", "services.web.DB_PASSWORD:…: unknown key", "4:5: services: unknown key"},
		{
			"x-autoscale: {min: 1, max: 4, cpu: {scale_out_above: 30%, scale_in_below: 70%}}",
			"70% must be less than scale_out_above 30%", "cpu.scale_in_below: 70% must be less than scale_out_above 30%",
		},
		{"x-autoscale: {min: 5, max: 4}", "min 5", "min 5"},
		{"x-ingress: {hosts: [_], port: 70000}", `"70000"`, `"70000"`},
		{"x-ingress: {hosts: [_], port: 70 Mk7q}", "invalid value", "port: invalid"},
		{"imge: Mk7q-value", `did you mean "image"?`, "services.web.imge: unknown key"},
		{`x-ingress: {hosts: [_], port: 80, request_headers: {X-Key: "Mk7q\nheader"}}`, "request_headers.X-Key: ", "request_headers: invalid"},
		{"secrets: [k]\nsecrets: {k: {environment: \"${SECRET}\"}}", "secrets.k.environment: the variable", "secrets.k.environment: invalid"},
		{"secrets: [k]\nsecrets: {k: {environment: \"${SHORT}\"}}", "secrets.k.environment: the variable", "secrets.k.environment: invalid"},
		{"secrets: [k]\nsecrets: {k: {environment: Mk7q-pasted}}", "secrets.k.environment: the variable", "secrets.k.environment: invalid"},
		{"secrets: [k]\nsecrets: {k: {file: \"${SECRET}\"}}", "secrets.k.file: the file does not exist", "the file does not exist"},
		{"command: app --password 'Mk7q-open", "services.web.command", "services.web.command: invalid"},
		{"env_file: app.env", `"/srv/acme/app.env": the file does not exist`, "services.web.env_file: the file does not exist"},
		{"init: ${SECRET}", `"${SECRET}": want true or false`, "services.web.init: invalid: want true or false"},
		{"init: ${UNSET:-Mk7q-default}", "invalid value: want true or false", "services.web.init: invalid"},
	} {
		errs := rejected(t, service+tc.text+"\n")
		if len(errs) != 1 {
			t.Errorf("%s: got %v, want one problem", tc.text, errs)
			continue
		}
		got, public := errs[0].Error(), errs[0].Public()
		if strings.Contains(got+public, marker) || !strings.Contains(got, tc.want) || !strings.Contains(public, tc.public) {
			t.Errorf("%s:\n got %s\nwant %s\n got %s\nwant %s", tc.text, got, tc.want, public, tc.public)
		}
	}
}

func TestDollarSignRevealsNoPartOfAPassword(t *testing.T) {
	for text, shown := range map[string]string{
		"pa$Mk7q": `write "$$"`, "$Mk7q": `write "$$"`, "PA$MK7Q": `write "$$"`, "$apr1$Mk7q$MK7Q": `write "$$"`, "a#$MK7Q": `write "$$"`,
		"pa${word}": "variable word ", "$DB_PASSWORD": "variable DB_PASSWORD ", "postgres://app:$S3_KEY@db": "variable S3_KEY ",
	} {
		p, err := Parse(t.Context(), name, []byte("services: {web: {image: app, environment: {A: '"+text+"'}}}"), Options{Dir: "/srv/acme"})
		if err != nil {
			t.Fatal(err)
		}
		got := fmt.Sprint(p.Warnings, rejected(t, "services: {web: {image: app, init: '"+text+"'}}"))
		if strings.Contains(strings.ToUpper(got), strings.ToUpper(marker)) || !strings.Contains(got, shown) {
			t.Errorf("%s: got %s, want %s", text, got, shown)
		}
	}
}

func TestPublicCopiesNoText(t *testing.T) {
	e := &Error{File: name, Line: 2, Col: 3, Key: "services.web.labels.Mk7q.Mk7q", Problem: marker, Want: marker}
	if got, want := e.Public(), name+":2:3: services.web.labels: invalid"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
