// Package suggest renders the commands that messages suggest. Without its project, a command that
// is meant for a side project would act on the main project.
package suggest

import (
	"regexp"
	"slices"
	"strings"
)

const program = "supervisord "

// Command is a suggested command.
type Command struct {
	// Project is the side project to act on, or "" for the main project.
	Project string
	// Args follows the program's name, as in "deploy --resume".
	Args string
}

// String returns the command line. A command that concerns the entire cluster gets no project.
// The project comes first, so that a truncated line cannot lose it.
func (c Command) String() string {
	if c.Project == "" || !forProject.MatchString(c.Args) || forCluster.MatchString(c.Args) {
		return program + c.Args
	}
	return program + "--project " + c.Project + " " + c.Args
}

// In renders the commands in a sentence about a project. The state stores reasons as sentences without
// a project, and older hosts send such sentences, so each passes through In before it is shown.
// A command that already names a project is unchanged.
func In(project, sentence string) string {
	if project == "" {
		return sentence
	}
	parts := strings.Split(sentence, program)
	for n := 1; n < len(parts); n++ {
		parts[n] = Command{Project: project, Args: parts[n]}.String()
	}
	return strings.Join(parts, "")
}

// TakesProject reports whether a command, such as "backup now", acts on the project that --project selects.
func TakesProject(path string) bool { return slices.Contains(projectCommands(), path) }

func projectCommands() []string {
	return []string{
		"status", "top", "ps", "events", "logs", "why", "ui", "plan", "recommend", "replay", "alerts", "silence",
		"exec", "run-once", "cp", "up", "down", "deploy", "rollback", "revisions", "revisions show", "revisions diff",
		"restart", "stop", "start", "scale", "run-job", "cache purge", "validate",
		"backup now", "backup list", "backup verify", "backup restore", "backup key", "backup acknowledge", "backup prune",
		"data move", "data recover", "data switch", "cancel", "volumes", "volumes forget", "databases",
		"certs", "certs renew", "certs import", "certs rehearse",
	}
}

var (
	forProject = regexp.MustCompile(`^(` + strings.Join(projectCommands(), "|") + `)\b`)
	// forCluster matches the commands that only start like those of a project.
	forCluster = regexp.MustCompile(`^(certs acknowledge|why hosts)([^\w-]|$)`)
)
