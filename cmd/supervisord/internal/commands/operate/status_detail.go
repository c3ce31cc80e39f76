package operate

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// serviceAnswer is the output of the status command for one service.
type serviceAnswer struct {
	api.ServiceDetail
	At time.Time `json:"at"`
	// Events holds the service's latest events, oldest first.
	Events []state.Event `json:"events"`

	status api.Status
}

// detailEvents is the number of events in the status of a service.
const detailEvents = 5

func fetchService(ctx context.Context, client *api.Client, name string) (a serviceAnswer, err error) {
	if a.ServiceDetail, err = client.Service(ctx, name); err != nil {
		return a, cli.AboutService(ctx, client, name, err)
	}
	// A qualified name needs no --project.
	all, err := cli.AllProjects(ctx, client)
	if err != nil {
		return a, err
	}
	if a.status, err = all.Status(ctx); err != nil {
		return a, err
	}
	events, err := client.FindEvents(ctx, api.EventFilter{Services: []string{a.Name}}, nil, detailEvents)
	a.At = a.status.At
	a.Events = events.Events
	return a, err
}

// health returns the service's state in the terms of --check.
func (a serviceAnswer) health() string {
	if !a.status.Connected {
		return api.Unknown
	}
	switch a.State {
	case api.ServiceDown, api.ServiceStarting, api.ServiceFailed, "":
		return api.Unhealthy
	}
	if a.StateReason != "" {
		return api.Degraded
	}
	return api.Healthy
}

// printProblems prints the service's problems and their causes.
func (a serviceAnswer) printProblems(s console.Screen) {
	related := slices.DeleteFunc(slices.Clone(a.status.Problems), func(p problems.Problem) bool {
		return p.Service != a.Name && !slices.ContainsFunc(a.Problems, func(own problems.Problem) bool { return own.Cause == p.ID() })
	})
	printProblems(s, api.Status{At: a.At, Problems: related})
}

func printService(s console.Screen, a serviceAnswer) {
	cli.WarnPartitioned(s, a.status)
	rows := [][]console.Cell{console.Cells("service", a.Name), {{Text: "state"}, stateCell(a.Service)}}
	for _, row := range serviceFacts(a.Service, a.At) {
		if row[1] != "" {
			rows = append(rows, console.Cells(row[0], row[1]))
		}
	}
	s.Table(rows)
	a.printProblems(s)
	if len(a.Instances) > 0 {
		s.Printf("\n")
		s.Table(instanceRows(a.Instances, a.At))
	}
	if len(a.Events) > 0 {
		s.Printf("\n")
		printEventLines(s, a.Events)
	}
}

// serviceFacts returns names and values. A value is empty if it does not apply.
func serviceFacts(v api.Service, now time.Time) [][2]string {
	facts := [][2]string{{"image", v.Image}}
	add := func(name, format string, args ...any) {
		facts = append(facts, [2]string{name, fmt.Sprintf(format, args...)})
	}
	if v.Job == nil {
		add("instances", "%d of %d serving", v.Serving, v.Desired)
	}
	if v.Autoscaled {
		add("bounds", "min %d, max %d", v.Min, v.Max)
	}
	if v.TLS {
		add("hostnames", "%s (TLS)", strings.Join(v.Hostnames, ", "))
	} else {
		add("hostnames", "%s", strings.Join(v.Hostnames, ", "))
	}
	if t := v.Traffic; t != nil && t.Requests > 0 {
		cells := trafficCells(*t)
		add("requests", "%s, %s errors, p95 %s", cells[0], cells[1], cells[2])
	}
	if v.CPU != nil {
		add("usage", "CPU %s, memory %s", console.PercentOf(v.CPU), memoryUsage(v))
	}
	if v.Schedule != nil {
		add("schedule", "%s", strings.TrimSpace(v.Schedule.Cron+" "+v.Schedule.Timezone))
	}
	if b := v.Backup; b != nil && b.Last != nil {
		add("last backup", "%s, %s", b.Last.ID, console.Ago(b.Last.Began, now))
	}
	add("scaling", "%s", v.Sentence)
	v.Sentence = ""
	add("note", "%s", serviceNote(v, now))
	return facts
}

// trafficCells formats the request rate, the error ratio and the 95th percentile.
func trafficCells(t api.Traffic) [3]string {
	cells := [3]string{"–", "–", "–"}
	if t.Requests > 0 {
		// Round up, so that only a service without errors shows 0%.
		cells[0], cells[1] = fmt.Sprintf("%.1f/s", t.Requests), console.Share(min(1, max(0, math.Ceil(1000*t.Errors/t.Requests-1e-6)/1000)))
	}
	if t.LatencyP95 > 0 {
		cells[2] = max(time.Millisecond, time.Duration(t.LatencyP95*float64(time.Second)).Round(time.Millisecond)).String()
	}
	return cells
}

// printEventLines prints each event with its time, without the line breaks and colors of
// container output.
func printEventLines(s console.Screen, events []state.Event) {
	for _, e := range events {
		message := strings.Join(strings.Fields(console.Printable(e.Message)), " ")
		s.Table([][]console.Cell{{{Text: console.Stamp(e.At), As: console.Faint}, {Text: message, As: eventStyle(e.Kind)}}})
	}
}
