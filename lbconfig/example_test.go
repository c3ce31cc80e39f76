package lbconfig_test

import (
	"fmt"
	"strings"

	"github.com/supervisord/supervisord/lbconfig"
)

// Each site has its own file, with an upstream that lists its instances.
func ExampleRender() {
	files, err := lbconfig.Render(lbconfig.Config{
		Listen: []string{"80"}, Status: "127.0.0.1:9371",
		Sites: []lbconfig.Site{{
			Service: "backend",
			Ingress: lbconfig.Ingress{Hosts: []string{"api.example.com"}, Port: 4000}.WithDefaults(),
			Servers: []lbconfig.Server{{Instance: "backend-1", Address: "10.0.0.1:4000"}, {Instance: "backend-2", Address: "10.0.0.2:4000"}},
		}},
	})
	if err != nil {
		fmt.Println(err)
		return
	}
	for _, f := range files {
		if f.Service != "backend" {
			continue
		}
		for line := range strings.Lines(string(f.Data)) {
			if words := strings.Fields(line); len(words) > 1 && (words[0] == "server_name" || (words[0] == "server" && words[1] != "{")) {
				fmt.Println(words[0], words[1])
			}
		}
	}
	// Output:
	// server 10.0.0.1:4000
	// server 10.0.0.2:4000
	// server_name api.example.com;
}
