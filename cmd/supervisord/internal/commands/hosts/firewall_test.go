package hosts

import (
	"context"
	"errors"
	"strings"
	"testing"
)

const ufwStatus = `Status: active
Logging: on (low)
Default: deny (incoming), allow (outgoing), deny (routed)
New profiles: skip

To                         Action      From
--                         ------      ----
22/tcp                     ALLOW IN    Anywhere
80,443/tcp (Nginx Full)    ALLOW IN    Anywhere
7000:7100/tcp              ALLOW IN    10.0.0.0/8
7946/udp                   ALLOW IN    Anywhere
7947/tcp                   DENY IN     Anywhere
`

func TestFirewallWarnsAboutClosedPorts(t *testing.T) {
	for name, tc := range map[string]struct {
		// answers maps a command to its output. Other commands fail.
		answers map[string]string
		ports   []int
		want    []string
	}{
		"none":       {nil, []int{80}, nil},
		"ufw is off": {map[string]string{"ufw status verbose": "Status: inactive\n"}, []int{80}, nil},
		"ufw": {map[string]string{"ufw status verbose": ufwStatus}, []int{80, 443, 7050, 7946, 7947},
			[]string{"ufw allow 7946/tcp", "ufw allow 7947/tcp"}},
		"ufw that lets everything in": {map[string]string{"ufw status verbose": "Status: active\nDefault: allow (incoming), allow (outgoing), deny (routed)\n"}, []int{80}, nil},
		"firewalld": {map[string]string{"firewall-cmd --state": "running", "firewall-cmd --query-service=http": "yes", "firewall-cmd --get-zone-of-interface=docker0": "docker"},
			[]int{80, 443}, []string{"firewall-cmd --permanent --add-port=443/tcp", "firewall-cmd --reload"}},
		"firewalld that started after the engine": {map[string]string{"firewall-cmd --state": "running", "firewall-cmd --query-port=7946/tcp": "yes"},
			[]int{7946}, []string{"systemctl restart docker   # this stops the containers, so drain a host that serves first"}},
	} {
		t.Run(name, func(t *testing.T) {
			run := func(_ context.Context, name string, args ...string) (string, error) {
				answer, ok := tc.answers[name+" "+strings.Join(args, " ")]
				if !ok {
					return "", errors.New("exit status 1")
				}
				return answer, nil
			}
			var said strings.Builder
			warnOfFirewall(t.Context(), &said, run, tc.ports...)
			want := ""
			if len(tc.want) > 0 {
				want = "This host's firewall blocks ports that supervisord needs. To open them, run:\n  " + strings.Join(tc.want, "\n  ") + "\n"
			}
			if said.String() != want {
				t.Errorf("it says\n%s, want\n%s", said.String(), want)
			}
		})
	}
}
