package setup

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/base/provision"
)

// runFunction runs a shell function in a temporary root with the given files. Files in bin are fake programs.
func runFunction(t *testing.T, function string, v variables, files map[string]string) string {
	t.Helper()
	root := t.TempDir()
	relocate := strings.NewReplacer("/etc/", root+"/etc/", "/var/", root+"/var/", "/usr/", root+"/usr/", "/run/", root+"/run/")
	for name, text := range files {
		path := filepath.Join(root, name)
		if strings.HasPrefix(name, "bin/") {
			text = "#!/bin/sh\n" + relocate.Replace(text)
		}
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.CommandContext(t.Context(), "sh", "-c", relocate.Replace(provision.Preamble(v)+inspectScript+stepsScript+function))
	cmd.Env = []string{"PATH=" + root + "/bin:" + os.Getenv("PATH")}
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v: %s", function, err, out)
	}
	return strings.ReplaceAll(strings.TrimSpace(string(out)), root, "")
}

func readProjectFile(t *testing.T, name string) string {
	t.Helper()
	data, err := os.ReadFile("../../../../" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func TestInspectionFindsTheUsersSites(t *testing.T) {
	generated := readProjectFile(t, "nginx.conf")
	const site = "site /etc/nginx/nginx.conf"
	for name, c := range map[string]struct{ main, want string }{
		"generated":             {generated, ""},
		"generated and invalid": {generated + "typo", ""},
		"added include":         {generated + "include sites-enabled/*;", "own-nginx"},
		"added server":          {generated + "stream { server{ listen 25; } }", "own-nginx"},
		"custom":                {"include supervisord.d/current/*.conf;", "own-nginx"},
		"no sites":              {"upstream a { server b; }", ""},
		"site":                  {"server {\n}", site},
		"site with CRLF":        {"server\r\n{\r\n}", site},
		"site with a comment":   {"server # blog\n{\n}", site},
		"invalid":               {"typo", site},
	} {
		got := runFunction(t, "inspect_nginx", nil, map[string]string{
			"bin/nginx":                `f=/etc/nginx/nginx.conf; ! grep -q ^typo $f && echo "# configuration file $f:" && cat $f`,
			"etc/nginx/nginx.conf":     c.main,
			"etc/nginx/nginx.conf.bak": generated,

			"etc/systemd/system/nginx.service.d/supervisord.conf": "",
		})
		if got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

func TestInspectionTellsAnEarlyInstallationFromACopiedFile(t *testing.T) {
	for other, want := range map[string]string{"nginx.conf.before-supervisord": "", "mime.types": "own-nginx"} {
		files := map[string]string{"bin/nginx": "cat /etc/nginx/nginx.conf", "etc/nginx/nginx.conf": readProjectFile(t, "nginx.conf"), "etc/nginx/" + other: ""}
		if got := runFunction(t, "inspect_nginx", nil, files); got != want {
			t.Errorf("with %s: %q, want %q", other, got, want)
		}
	}
}

func TestInspectionFindsTheUnitOfAnotherProgram(t *testing.T) {
	for unit, want := range map[string]bool{
		readProjectFile(t, "systemd/supervisord.service"): false,
		"ExecStart=/opt/venv/bin/supervisord -n":          true,
	} {
		out := runFunction(t, "inspect_daemon", nil, map[string]string{"etc/systemd/system/supervisord.service": unit})
		if strings.Contains(out, "foreign /etc/systemd") != want {
			t.Errorf("%q for the unit %s", out, unit)
		}
	}
}

func TestOnlyAnIncomingRuleCountsInUFW(t *testing.T) {
	for rule, want := range map[string]bool{
		"443/tcp   ALLOW OUT   Anywhere":                    true,
		"443/tcp   ALLOW FWD   Anywhere":                    true,
		"8443/tcp   ALLOW IN    Anywhere":                   true,
		"80,443/tcp (Nginx Full)   ALLOW IN   192.0.2.0/24": false,
	} {
		out := runFunction(t, "open_ufw", variables{"ports": "443/tcp", "sources": ""}, map[string]string{
			"bin/ufw": `if [ $1 = status ]; then echo '` + rule + `'; else echo "$*"; fi`,
		})
		if strings.Contains(out, "allow 443/tcp") != want {
			t.Errorf("%s: ran %q", rule, out)
		}
	}
}

func TestFirewalldRulesFollowTheInterfacesZone(t *testing.T) {
	out := runFunction(t, "open_firewalld", variables{"ports": "443/tcp", "sources": "10.0.0.2"}, map[string]string{
		"bin/ip": `case $4 in 10.*) echo "$4 dev eth1 src x" ;; *) echo "$4 dev eth0 src x" ;; esac`,
		"bin/firewall-cmd": `case $1 in
			*=eth1) echo internal ;; *=eth0) echo no zone; exit 2 ;; --get-default-zone) echo public ;; *) echo "$*" ;;
		esac`,
		"etc/firewalld/firewalld.conf": "",
	})
	for _, want := range []string{"--zone=public --add-port=443/tcp", "--zone=internal --add-rich-rule=rule family=ipv4 source address=10.0.0.2"} {
		if strings.Count(out, want) != 2 {
			t.Errorf("want a permanent and a runtime %q in:\n%s", want, out)
		}
	}
}

func TestInspectionFindsTheBaselineUntilItIsRemoved(t *testing.T) {
	const text = `{"web":{"serving":2}}`
	for then, want := range map[string]bool{"true": true, "remove_baseline": false, "rm " + baselineFile: false} {
		out := runFunction(t, "mkdir -p $work; save_baseline; "+then+"; inspect_daemon", variables{"baseline": text}, nil)
		if strings.Contains(out, "\nbaseline "+text) != want {
			t.Errorf("after %s: %q", then, out)
		}
	}
}

func TestReportsSelectOnlyASideProject(t *testing.T) {
	for project, want := range map[string]string{
		"":     "status --json\ndatabases --json",
		"blog": "status --json --project blog\ndatabases --json --project blog",
	} {
		if got := runFunction(t, "program=echo; report_status; report_databases", variables{"side_project": project}, nil); got != want {
			t.Errorf("ran %q, want %q", got, want)
		}
	}
}

func TestInspectionPrintsAnEditedBaselineOnOneLine(t *testing.T) {
	out := runFunction(t, "inspect_daemon", nil, map[string]string{baselineFile: "{\n\"web\": {}\n}\n"})
	if !strings.Contains(out, `baseline {"web": {}}`) {
		t.Errorf("got %q", out)
	}
}

func TestUFWLosesOnlyOurRulesForFormerMembers(t *testing.T) {
	out := runFunction(t, "close_ufw", variables{"members": "10.0.0.2 10.0.0.30"}, map[string]string{
		"bin/ufw": `[ $1 = show ] || exec echo "$*"
			echo "Added user rules (see 'ufw status' for running firewall):"
			echo "ufw allow 443/tcp comment 'supervisord'"
			echo "ufw allow from 10.0.0.2 proto tcp comment 'supervisord'"
			echo "ufw allow from 10.0.0.3 proto tcp comment 'supervisord'"
			echo "ufw allow from 10.0.0.4 proto tcp comment 'office'"
			echo "ufw allow from 10.0.0.5 proto tcp"`,
	})
	if want := "delete allow proto tcp from 10.0.0.3"; out != want {
		t.Errorf("ran %q, want %q", out, want)
	}
}

func TestFirewalldLosesOnlyOurRulesForFormerMembers(t *testing.T) {
	const script = "{ open_firewalld; open_firewalld; } >/dev/null; close_firewalld; close_firewalld; cat $firewalld_rules"
	out := runFunction(t, script, variables{"ports": "", "sources": "10.0.0.3 10.0.0.30", "members": "10.0.0.30"}, map[string]string{
		"bin/ip":                          `echo "$4 dev eth0 src x"`,
		"bin/firewall-cmd":                `case $1 in --get-*) echo public ;; *) echo "$*" ;; esac`,
		"etc/firewalld/supervisord.rules": "deleted-zone 10.0.0.4\n",
	})
	const removal = "--zone=public --remove-rich-rule=rule family=ipv4 source address=10.0.0.3 protocol value=tcp accept\n"
	if want := "--permanent " + removal + removal + "public 10.0.0.30"; out != want {
		t.Errorf("got:\n%s\nwant:\n%s", out, want)
	}
}

func TestTunnelFitsTheInternetAndKeepsTheUsersMTU(t *testing.T) {
	// The loopback interface stands for an uplink with jumbo frames.
	files := map[string]string{"bin/ip": `echo "$4 dev lo src x"`}
	if got := runFunction(t, "tunnel_mtu", nil, files); got != "1420" {
		t.Errorf("MTU %s, want 1420", got)
	}
	files["etc/wireguard/supervisord.conf"] = "[Interface]\nMTU = 1380\n"
	if got := runFunction(t, "tunnel_mtu", nil, files); got != "1380" {
		t.Errorf("MTU %s, want the user's 1380", got)
	}
}
