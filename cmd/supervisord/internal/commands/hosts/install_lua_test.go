package hosts

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestInstallNamesWhatIsLostWithoutLua(t *testing.T) {
	// An empty script stands for a system without apt.
	for script, lost := range map[string]bool{"": true, "exit 100": true, "exit 0": false} {
		apt := filepath.Join(t.TempDir(), "apt-get")
		if script != "" {
			if err := os.WriteFile(apt, []byte("#!/bin/sh\n"+script+"\n"), 0o755); err != nil {
				t.Fatal(err)
			}
		}
		var said strings.Builder
		installation{say: func(format string, args ...any) { fmt.Fprintf(&said, format, args...) }}.addLuaModule(t.Context(), apt)
		for _, loss := range []string{"never sleep", "slow downloads", "direct route", "Ubuntu 24.04"} {
			if strings.Contains(said.String(), loss) != lost {
				t.Errorf("with %q, the message is %q; want %q in it: %v", script, said.String(), loss, lost)
			}
		}
	}
}
