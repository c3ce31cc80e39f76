package compose_test

import (
	"strings"
	"testing"
	"testing/fstest"

	"filippo.io/age"

	"github.com/supervisord/supervisord/internal/project/compose"
)

func TestUnusableKeyFilesAreReportedWithOtherErrors(t *testing.T) {
	identity, err := age.GenerateHybridIdentity()
	if err != nil {
		t.Fatal(err)
	}
	const dns = "tls: {email: a@example.com, dns: "
	backups := "databases: [{name: a, engine: redis, address: '127.0.0.1:1', backup: {credentials_file: /etc/a, to: ['s3://backups/a'], " +
		"encrypt_to: [" + identity.Recipient().String() + "]}}], "
	for keys, contents := range map[string][]string{
		// The first content is usable.
		"host_pool: {max: 1, hetzner: {token_file: k, server_types: cx33, locations: fsn1, network: n}}": {
			"\ufeffhunter2\r\n", "HCLOUD_TOKEN=hunter2", "# mine\nhunter2", "#hunter2", `"hunter2"`,
		},
		dns + "{cloudflare: {zone: example.com, token_file: k}}}": {
			"hunter2", "CF_API_TOKEN=hunter2",
		},
		dns + "{rfc2136: {server: '127.0.0.1:53', zone: example.com, key_name: a, key_file: k}}}": {
			"a2V5cw==\n", `key "a" { secret "hunter2"; };`,
		},
		"tls: {email: a@example.com, eab: {key_id: a, key_file: k}}": {
			"a2V5-w==\n", "KEY=hunter2",
		},
		backups + "backup: {s3: {credentials_file: k}}": {
			"AWS_ACCESS_KEY_ID=a\nAWS_SECRET_ACCESS_KEY=b", "AWS_ACCESS_KEY_ID=hunter2",
		},
		backups + "backup: {age_identity_file: k}": {
			"# a comment\nAGEKEY\n", "age1hunter2",
		},
		// A database without a password needs a file that is not empty.
		"databases: [{name: a, engine: redis, address: '127.0.0.1:1', backup: {credentials_file: k, to: [/backups]}}]": {
			"\n",
		},
		"notify: {heartbeat: {url_file: k}}": {
			"http://127.0.0.1:1/a\n", "URL=http://127.0.0.1:1/hunter2",
		},
		"notify: {receivers: {hetzner: {type: webhook, url: 'http://127.0.0.1:1', token_file: k}}}": {
			"YQ==\n", "# mine\nhunter2",
		},
		"notify: {receivers: {a: {type: webhook, url: 'http://127.0.0.1:1', secret_file: k}}}": {
			"\x00\x01\xff", " \n",
		},
	} {
		for n, content := range append(contents, "") {
			files := fstest.MapFS{"shop/k": {Data: []byte(strings.Replace(content, "AGEKEY", identity.String(), 1))}}
			text := "services: {web: {image: a, restart: sometimes}}\nx-supervisor: {" + keys + "}"
			for _, check := range []bool{true, false} {
				_, err := compose.Parse(t.Context(), "/shop/compose.yml", []byte(text), compose.Options{FS: files, CheckKeys: check})
				if err == nil || !strings.Contains(err.Error(), "restart") || strings.Contains(err.Error(), "hunter2") ||
					strings.Contains(err.Error(), "_file: the content of the file is unusable") != (check && n > 0) {
					t.Errorf("%s with %q and CheckKeys %v: %v", keys, content, check, err)
				}
			}
		}
	}
}

func TestUnusableKeyFileOfOneHostIsAWarning(t *testing.T) {
	const text = "services: {web: {image: a}}\nx-supervisor: {notify: {heartbeat: {url_file: /etc/k}}}"
	p, err := compose.Parse(t.Context(), "/shop/compose.yml", []byte(text), compose.Options{FS: fstest.MapFS{"etc/k": {}}, CheckKeys: true})
	if err != nil || len(p.Warnings) != 1 || !strings.Contains(p.Warnings[0].Text, "unusable") {
		t.Errorf("got %+v, %v", p, err)
	}
}
