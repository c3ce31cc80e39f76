package release_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/supervisor/exchange"
)

func TestDeployWarnsIfAFileUndoesAnImage(t *testing.T) {
	file := func(image string, replicas int) exchange.Deploy {
		return exchange.Deploy{Text: fmt.Sprintf("services: {web: {image: %q, deploy: {replicas: %d}}}", image, replicas), By: "laptop"}
	}
	r, _ := deployer(t, "shop:1", "shop:2", "shop:3")
	for _, step := range []struct {
		deploy exchange.Deploy
		want   string
	}{
		{deploy: file("shop:1", 1)},
		{deploy: exchange.Deploy{Images: map[string]string{"web": "shop:2"}, By: "ci"}},
		{file("shop:1", 2), "the file's image shop:1 replaces shop:2, which ci deployed as revision 2"},
		{deploy: file("shop:1", 3)},
		{deploy: file("shop:3", 3)},
	} {
		if _, warnings := deploy(t, r, step.deploy); !strings.Contains(warnings, step.want) || (step.want == "" && strings.Contains(warnings, "replaces")) {
			t.Errorf("%+v: the warnings are %q", step.deploy, warnings)
		}
	}
}
