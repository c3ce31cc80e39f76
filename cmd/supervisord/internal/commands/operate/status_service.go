package operate

import (
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

func serviceRows(services []api.Service, now time.Time) [][]console.Cell {
	rows := [][]console.Cell{console.Cells("SERVICE", "STATE", "READY", "BOUNDS", "CPU", "MEMORY", "REQ/S", "ERRORS", "NOTE")}
	for _, v := range services {
		bounds := "–"
		if v.Autoscaled {
			bounds = fmt.Sprintf("%d–%d", v.Min, v.Max)
		}
		requests, failed := requestCells(v.Traffic)
		rows = append(rows, []console.Cell{
			{Text: v.Name}, stateCell(v), readyCell(v), {Text: bounds}, {Text: console.PercentOf(v.CPU)}, {Text: memoryUsage(v)},
			requests, failed, {Text: serviceNote(v, now), As: console.Faint},
		})
	}
	return rows
}

// memoryUsage returns a service's mean memory usage as a percentage of its limit, or in
// bytes if it has no limit.
func memoryUsage(v api.Service) string {
	if v.MemoryLimit == 0 && v.MemoryBytes > 0 {
		return console.Bytes(v.MemoryBytes)
	}
	return console.PercentOf(v.Memory)
}

// requestCells returns a service's requests per second, and the percentage that fails.
func requestCells(t *api.Traffic) (requests, failed console.Cell) {
	requests = console.Cell{Text: "–"}
	failed = console.Cell{Text: "–"}
	if t == nil {
		return requests, failed
	}
	if requests.Text = fmt.Sprintf("%.0f", math.Ceil(t.Requests)); t.Requests > 0 {
		failed.Text = fmt.Sprintf("%.0f%%", 100*min(1, t.Errors/t.Requests))
	}
	if failed.Text == "0%" && t.Errors > 0 {
		failed.Text = "<1%"
	} else if t.Errors > 0 {
		failed.As = console.Bad
	}
	return requests, failed
}

// isCalm reports whether a service needs no attention.
func isCalm(v api.Service) bool {
	switch v.State {
	case api.ServiceHealthy, api.ServiceStopped, api.ServiceScheduled, api.ServiceCompleted, api.ServiceAsleep:
		return v.StateReason == "" && (v.Desired > 0 || v.Serving == 0)
	}
	return false
}

func stateCell(v api.Service) console.Cell {
	cell := console.Cell{Text: string(v.State), As: console.Warn}
	switch v.State {
	case api.ServiceHealthy, api.ServiceCompleted, api.ServiceRunning:
		cell.As = console.Good
	case api.ServiceDown, api.ServiceFailed:
		cell.As = console.Bad
	case api.ServiceStopped, api.ServiceScheduled, api.ServiceAsleep:
		cell.As = console.Faint
	}
	return cell
}

// readyCell shows how many of a service's desired instances serve.
func readyCell(v api.Service) console.Cell {
	switch {
	case v.Job != nil:
		return console.Cell{Text: "–"}
	case v.Serving >= v.Desired:
		return console.Cell{Text: fmt.Sprintf("%d/%d", v.Serving, v.Desired), As: console.Good}
	case v.Serving == 0:
		return console.Cell{Text: fmt.Sprintf("0/%d", v.Desired), As: console.Bad}
	}
	return console.Cell{Text: fmt.Sprintf("%d/%d", v.Serving, v.Desired), As: console.Warn}
}

// serviceNote describes what an operator or a release has set, or else the
// latest scaling decision unless it is routine. Problems are listed separately.
func serviceNote(v api.Service, now time.Time) string {
	if v.Stopped != nil {
		return fmt.Sprintf("stopped by %s %s; supervisord start %s", v.Stopped.By, console.Ago(v.Stopped.Since, now), v.Name)
	}
	var notes []string
	if r := v.Restart; r != nil && r.State == state.RestartRolling {
		notes = append(notes, "being restarted by "+r.By)
	}
	if v.Hold != nil {
		notes = append(notes, fmt.Sprintf("held at %d by an operator", *v.Hold))
	}
	if n := v.Phases.Parked; n > 0 {
		notes = append(notes, fmt.Sprintf("%d parked, with %s of memory", n, console.Bytes(v.ParkedMemory)))
	}
	if v.Outdated > 0 {
		notes = append(notes, console.Counted(v.Outdated, "instance")+" still on the previous definition")
	}
	if v.LastRun != nil && !v.LastRun.Ended.IsZero() {
		notes = append(notes, "last run "+console.Ago(v.LastRun.Ended, now))
	}
	if v.Schedule != nil && !v.Schedule.Next.IsZero() {
		notes = append(notes, "next run "+console.Ago(v.Schedule.Next, now))
	}
	idle := isCalm(v) && (v.Reason == autoscale.ReasonWithinBand || v.Reason == autoscale.ReasonAtMin)
	if len(notes) == 0 && !idle {
		return v.Sentence
	}
	return strings.Join(notes, "; ")
}
