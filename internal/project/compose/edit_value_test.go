package compose_test

import (
	"errors"
	"testing"

	"github.com/supervisord/supervisord/internal/project/compose"
)

func TestSetAutoscale(t *testing.T) {
	const head = "x-shared: &shared {min: 1, max: 2}\nservices:\n  web:\n    image: web\n"
	values := map[string]string{"max": "9", "cpu.scale_out_above": "60%", "cpu.scale_in_below": "20%"}
	for before, after := range map[string]string{
		"    x-autoscale:\n      max: 4 # peak\n      cpu: {scale_out_above: \"70%\", scale_in_below: 30%}\n": "    x-autoscale:\n      max: 9 # peak\n      cpu: {scale_out_above: 60%, scale_in_below: 20%}\n",
		"    x-autoscale:\n      min: 1\n      max: 4\n":                                                      "    x-autoscale:\n      cpu: {scale_out_above: 60%, scale_in_below: 20%}\n      min: 1\n      max: 9\n",
		"    x-autoscale: {min: 1, max: 4}\n":                                                                 "    x-autoscale: {cpu: {scale_out_above: 60%, scale_in_below: 20%}, min: 1, max: 9}\n",
		"    x-autoscale: *shared\n":                                                                          "",
		"    x-autoscale: &own {min: 1, max: 4}\n":                                                            "",
		"    x-autoscale: {<<: *shared}\n":                                                                    "",
		"    x-autoscale:\n      max: ${MAX}\n":                                                               "",
		"":                                                                                                    "",
	} {
		got, err := compose.SetAutoscale("f.yml", []byte(head+before), "web", values)
		if (after == "" && !errors.Is(err, compose.ErrCannotEdit)) || (after != "" && string(got) != head+after) {
			t.Errorf("%s: got %s, %v", before, got, err)
		}
	}
}
