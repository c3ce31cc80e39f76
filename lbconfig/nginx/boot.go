package nginx

import (
	"bytes"
	"fmt"
	"os"

	"github.com/supervisord/supervisord/lbconfig"
)

// Admit creates the directory lbconfig.Config.BootMark, which lets /health pass until the next boot.
func Admit(mark string) error {
	if err := os.MkdirAll(mark, 0o755); err != nil {
		return fmt.Errorf("recording that nginx's routes are confirmed: %w", err)
	}
	return nil
}

// Withdraw removes the directory that Admit has created.
func Withdraw(mark string) error {
	if err := os.RemoveAll(mark); err != nil {
		return fmt.Errorf("making nginx fail /health: %w", err)
	}
	return nil
}

// introduceBootMark creates the mark if the live generation passes /health without it. Otherwise the first
// configuration with a mark would fail a host that has not booted.
func (r *round) introduceBootMark() {
	mark := r.cfg.BootMark
	if mark == "" || r.live.number == 0 || bytes.Contains(r.live.files[lbconfig.CommonFile], []byte(mark)) {
		return
	}
	if err := Admit(mark); err != nil {
		r.log.Warn("after a boot, /health will pass before the routes are confirmed", "err", err)
		r.cfg.BootMark = ""
	}
}
