package upgrade_test

import (
	"encoding/json"
	"errors"
	"flag"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/test/internal/releases"
)

var (
	recordCommit    = flag.String("record.commit", "", "release that writes the fixture")
	recordName      = flag.String("record.name", "", "name of the new fixture in test/compat/testdata, such as v6")
	recordDatabases = flag.String("record.databases", "postgres mysql redis", "engines to back up; empty for a release without backups and TLS")
	recordPreviews  = flag.Bool("record.previews", true, "declare previews, and deploy one that cannot start; false for a release before 0.18.0")
)

// TestRecordFixture runs a release and archives what it stored, together with what its
// commands reported.
func TestRecordFixture(t *testing.T) {
	testenv.CI(t)
	testenv.OnRequest(t, *recordCommit != "" && *recordName != "", "-record.commit and -record.name")
	archive := filepath.Join(releases.Root(t), "test/compat/testdata", *recordName+".tar.gz")
	if _, err := os.Stat(archive); !errors.Is(err, fs.ErrNotExist) {
		t.Fatalf("%s exists, and fixtures are never replaced", archive)
	}
	s := newStack(t, snapshottingBinary(t, *recordCommit))
	engines := strings.Fields(*recordDatabases)
	reports := map[string][]string{"status": {"status"}, "revisions": {"revisions"}}
	contents := []string{"state", "reported.json"}
	if len(engines) > 0 {
		s.addSite()
		s.addDatabases(engines...)
		reports["backups"], reports["certs"] = []string{"backup", "list"}, []string{"certs"}
		contents = append(contents, "backups", "age.key")
	}
	if *recordPreviews {
		s.supervisor = append(s.supervisor, `previews: {names: "review-*", domain: preview.test, expire: 2d, idle: 15m}`)
	}
	s.start()
	for _, engine := range engines {
		s.insert(engine)
	}
	if s.ca != nil {
		s.certificate()
	}
	s.deploy("v2")
	_, noProjects := s.try("projects")
	if noProjects == nil {
		s.deploySide("staging", "v1")
	}
	s.eventually("there is a snapshot", func() error {
		if found, err := filepath.Glob(filepath.Join(s.Dir, "state/snapshots/*[0-9]/state.bin")); len(found) == 0 {
			return errors.Join(err, errors.New("none yet"))
		}
		return nil
	})
	// The released thresholds leave the rest in the log.
	must(t, s.Stop())
	s.Env = append(s.Env, "RELEASED_THRESHOLDS=1")
	must(t, s.Start(s.ctx))
	s.deploy("v3")
	s.run("rollback")
	if noProjects == nil {
		s.deploySide("staging", "v2")
		s.deploySide("pr-1", "v1", "--expire", "3d", "--idle", "1h")
		s.run("api-token", "create", "previews", "--role", "deploy", "--projects", "pr-*")
	}
	if *recordPreviews {
		s.deployBrokenPreview()
	}
	reported := map[string]json.RawMessage{}
	for name, args := range reports {
		reported[name] = json.RawMessage(s.run(append(args, "--json")...))
	}
	must(t, s.Stop())
	data, err := json.Marshal(reported)
	must(t, err)
	must(t, os.WriteFile(filepath.Join(s.Dir, "reported.json"), data, 0o644))
	must(t, os.MkdirAll(filepath.Dir(archive), 0o755))
	releases.Run(t, s.Dir, "tar", append([]string{"--sort=name", "--numeric-owner", "-czf", archive}, contents...)...)
}

// deployBrokenPreview deploys a declared preview whose launch fails, which puts a Fail with a phase in the log.
func (s *stack) deployBrokenPreview() {
	s.t.Helper()
	file := filepath.Join(s.t.TempDir(), "compose.yml")
	must(s.t, os.WriteFile(file, []byte(`services:
  web:
    image: `+s.image+`
    entrypoint: [/missing]
    x-ingress: {hosts: [app.test], port: 4000, idle_ignore: {paths: [/ping], user_agents: [monitor]}}
`), 0o644))
	s.run("deploy", "--project", "review-1", "-f", file, "--detach")
	s.eventually("the launch has failed", func() error {
		if !strings.Contains(s.run("events", "--project", "review-1"), "/missing") {
			return errors.New("no event reports it")
		}
		return nil
	})
}

// snapshottingBinary builds a release that takes a snapshot after a few log entries
// instead of thousands, unless RELEASED_THRESHOLDS is set. Nothing else differs.
func snapshottingBinary(t *testing.T, commit string) string {
	source := releases.Source(t, commit)
	config := filepath.Join(source, "raftstore/config.go")
	text, err := os.ReadFile(config)
	must(t, err)
	text = regexp.MustCompile(`rc.SnapshotInterval = .*`).ReplaceAll(text, []byte("$0\nsnapshotEarly(rc)"))
	must(t, os.WriteFile(config, text, 0o644))
	must(t, os.WriteFile(filepath.Join(source, "raftstore/early.go"), []byte(`package raftstore
import ("os"; "time"; "github.com/hashicorp/raft")
func snapshotEarly(rc *raft.Config) {
	if os.Getenv("RELEASED_THRESHOLDS") == "" {
		rc.SnapshotThreshold, rc.TrailingLogs, rc.SnapshotInterval = 8, 4, time.Second
	}
}`), 0o644))
	binary := filepath.Join(t.TempDir(), "supervisord")
	releases.Build(t, source, binary, commit)
	if strings.Contains(releases.Run(t, source, binary, "run", "--help"), "--nginx-challenge") {
		return binary
	}
	// The first release has no flags for TLS and the access log.
	must(t, os.WriteFile(binary+".sh", []byte(`#!/bin/bash
args=()
while (($#)); do
	case $1 in --nginx-listen-tls | --nginx-challenge | --nginx-access-log) shift 2 ;; *) args+=("$1"); shift ;; esac
done
exec `+binary+` "${args[@]}"
`), 0o755))
	return binary + ".sh"
}
