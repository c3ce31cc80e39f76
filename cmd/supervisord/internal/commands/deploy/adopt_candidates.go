package deploy

import (
	"fmt"
	"slices"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

func printCandidates(s console.Screen, t api.Adoptions) {
	if len(t.Candidates) == 0 {
		s.Paragraph(fmt.Sprintf("no running docker compose containers found for project %s (the compose file's name key, or its directory name). To adopt a single container, use --container NAME=SERVICE", t.Project), console.Plain)
		return
	}
	rows := [][]console.Cell{console.Cells("SERVICE", "CONTAINER", "HOST", "ADDRESS FOR NGINX", "RESULT")}
	for _, k := range t.Candidates {
		rows = append(rows, []console.Cell{{Text: k.Service}, {Text: k.Name}, {Text: k.Host}, {Text: console.OrDash(k.Address)}, verdict(k)})
	}
	s.Table(rows)
	for _, k := range t.Candidates {
		if len(k.Differences) == 0 {
			continue
		}
		s.Printf("\n%s differs from the compose file; \"adopt finish\" would change:\n", k.Name)
		for _, d := range k.Differences {
			s.Printf("  %s\n", d)
		}
	}
	if slices.ContainsFunc(t.Candidates, adoptable) {
		s.Printf("\nNothing was changed. To adopt the eligible containers, run: supervisord adopt --yes\n")
	}
}

func adoptable(k state.Candidate) bool { return k.Adopted == "" && k.Cannot == "" && k.Unhealthy == "" }

func verdict(k state.Candidate) console.Cell {
	switch {
	case k.Adopted != "":
		return console.Cell{Text: "adopted as " + k.Adopted}
	case k.Cannot != "":
		return console.Cell{Text: "cannot be adopted: " + k.Cannot, As: console.Bad}
	case k.Unhealthy != "":
		return console.Cell{Text: "cannot be adopted because it is unhealthy: " + k.Unhealthy, As: console.Bad}
	}
	return console.Cell{Text: "can be adopted", As: console.Good}
}

// notReady describes the first candidate that is not serving yet. It returns an
// error if a candidate will never serve.
func notReady(wanted []state.Candidate, all []state.Instance) (string, error) {
	for _, k := range wanted {
		n := slices.IndexFunc(all, func(i state.Instance) bool { return i.Container == k.Container })
		switch {
		case n < 0, all[n].Adopted.Return, !all[n].Active():
			return "", fmt.Errorf("%s was not adopted; supervisord events shows the reason", k.Name)
		case all[n].Phase != state.Ready:
			return k.Name + " is " + string(all[n].Phase), nil
		}
	}
	return "", nil
}
