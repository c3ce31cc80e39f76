package resolve_test

import (
	"fmt"
	"testing"
)

// Allocations stand in for CPU time, because each comparison of two paths allocates.
func TestResolvingSentDirectoriesTakesLinearWork(t *testing.T) {
	h := withMain(t, sideFiles("shop"))
	h.stop()
	allocations := func(mounts int) float64 {
		files, text := map[string]string{}, "name: shop\nservices:\n  web:\n    image: web:1\n    volumes:\n"
		for d := range mounts {
			text += fmt.Sprintf("      - ./d%d:/d%d:ro\n", d, d)
			for f := range 50 {
				files[fmt.Sprintf("d%d/s%d/f%d", d, f%10, f)] = fmt.Sprint(d, f)
			}
		}
		files[composeFile] = text
		d := newDirectory(t, files).request()
		c, _ := h.cluster.Current()
		return testing.AllocsPerRun(1, func() {
			spec, _, err := h.project.Resolve(t.Context(), c, []byte(d.Text), d.Project)
			if must(t, err); len(spec.Inputs.Files) < 50*mounts {
				t.Fatalf("%d mounts have only %d stored files", mounts, len(spec.Inputs.Files))
			}
		})
	}
	if few, many := allocations(4), allocations(24); many > 7*few {
		t.Errorf("six times the files take %.1f times the allocations", many/few)
	}
}
