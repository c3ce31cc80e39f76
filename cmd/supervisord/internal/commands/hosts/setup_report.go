package hosts

import (
	"fmt"
	"strings"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/setup"
)

// setupReport is the output of the setup command.
type setupReport struct {
	Context string `json:"context"`
	// Cluster is omitted in a dry run.
	Cluster   string      `json:"cluster,omitempty"`
	Version   string      `json:"version"`
	Hosts     []setupHost `json:"hosts"`
	Steps     []setupStep `json:"steps"`
	Questions []string    `json:"questions,omitempty"`
	Warnings  []string    `json:"warnings,omitempty"`
}

// setupHost is a host before the steps, with the cluster address that it gets.
type setupHost struct {
	Name         string `json:"name"`
	URL          string `json:"url"`
	System       string `json:"system"`
	Architecture string `json:"architecture"`
	Free         int64  `json:"free_bytes"`
	Firewall     string `json:"firewall,omitempty"`
	Installed    string `json:"installed,omitempty"`
	Address      string `json:"address,omitempty"`
}

type setupStep struct {
	Host    string       `json:"host"`
	Action  setup.Action `json:"action"`
	Summary string       `json:"summary"`
	Caution string       `json:"caution,omitempty"`
}

func setupReportOf(plan *setup.Plan, context string) setupReport {
	r := setupReport{Context: context, Version: plan.Version, Questions: plan.Questions}
	for _, h := range plan.Hosts {
		host := setupHost{
			Name: h.Name, URL: h.URL, System: h.System, Architecture: h.Architecture,
			Free: h.FreeKiB << 10, Firewall: h.Firewall, Installed: h.Version,
		}
		if at, ok := plan.Addresses[h]; ok {
			host.Address = at.Addr().String()
		}
		r.Hosts = append(r.Hosts, host)
	}
	for _, s := range plan.Steps {
		r.Steps = append(r.Steps, setupStep{Host: s.Host.Name, Action: s.Action, Summary: plan.Describe(s), Caution: plan.Caution(s)})
	}
	if names := plan.Outdated(); len(names) > 0 {
		r.Warnings = append(r.Warnings, "another version remains on "+strings.Join(names, ", ")+
			"; list permanent hosts too, and replace pool hosts with supervisord hosts drain HOST")
	}
	return r
}

func (r setupReport) printPlan(s console.Screen) {
	rows := [][]console.Cell{console.Cells("HOST", "SYSTEM", "ARCH", "FREE", "FIREWALL", "INSTALLED", "ADDRESS")}
	for _, h := range r.Hosts {
		free := fmt.Sprintf("%.1f GiB", float64(h.Free)/(1<<30))
		rows = append(rows, console.Cells(h.Name, h.System, h.Architecture, free,
			console.OrDash(h.Firewall), console.OrDash(h.Installed), console.OrDash(h.Address)))
	}
	s.Table(rows)
	s.Printf("\nChecks passed: root access, system, names, versions, disk, ports, clocks and addresses.\n\n")
	for _, step := range r.Steps {
		if step.Caution != "" {
			s.Printf("%s: %s\n", step.Host, step.Caution)
		}
		s.Printf("%s: %s\n", step.Host, step.Summary)
	}
	s.Printf("save context %s\n", r.Context)
	for _, question := range r.Questions {
		s.Printf("needs confirmation: %s\n", question)
	}
	r.printWarnings(s)
}

func (r setupReport) printResult(s console.Screen, deployed bool) {
	s.Printf("%s runs on %s, saved as context %s\n", r.Version, console.Counted(len(r.Hosts), "host"), r.Context)
	r.printWarnings(s)
	switch {
	case deployed:
	case r.Context == cli.DefaultContext && !cli.Installed():
		s.Printf("To deploy, run: supervisord up --build\n")
	default:
		s.Printf("To deploy, run: supervisord --context %s up --build\n", r.Context)
	}
}

func (r setupReport) printWarnings(s console.Screen) {
	for _, warning := range r.Warnings {
		s.Printf("warning: %s\n", warning)
	}
}
