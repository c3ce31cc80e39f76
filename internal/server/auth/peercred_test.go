package auth

import (
	"testing"
	"testing/fstest"
)

func TestLogin(t *testing.T) {
	root := fstest.MapFS{
		"proc/1/loginuid":         {Data: []byte("1000")},
		"proc/1/cgroup":           {Data: []byte("0::/user.slice/user-1000.slice/session-42.scope\n")},
		"run/systemd/sessions/42": {Data: []byte("UID=1000\nREMOTE=1\nREMOTE_HOST=203.0.113.7\nSERVICE=sshd\n")},
		"proc/2/loginuid":         {Data: []byte("4294967295")},
		"proc/2/cgroup":           {Data: []byte("0::/system.slice/cron.service\n")},
		"proc/3/cgroup":           {Data: []byte("0::/user.slice/user-1001.slice/user@1001.service/app.slice/session-42.scope\n")},
	}
	for _, c := range []struct {
		name      string
		uid, want uint32
		pid       int32
		host      string
	}{
		{name: "sudo over SSH", uid: 0, pid: 1, want: 1000, host: "203.0.113.7"},
		{name: "su to another user", uid: 1001, pid: 1, want: 1001, host: "203.0.113.7"},
		{name: "a service", uid: 0, pid: 2, want: 0},
		{name: "a user's own scope named like a session", uid: 1001, pid: 3, want: 1001},
		{name: "a process that has exited", uid: 0, pid: 4, want: 0},
	} {
		if uid, host := login(root, c.uid, c.pid); uid != c.want || host != c.host {
			t.Errorf("%s: got user %d from %q, want %d from %q", c.name, uid, host, c.want, c.host)
		}
	}
}
