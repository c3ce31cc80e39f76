package agenttest

import (
	"sync"
	"time"
)

// Dice draws random numbers from a seed. Each name has its own sequence, so one
// component's draws do not depend on how often others have drawn, which varies
// with goroutine scheduling.
type Dice struct {
	seed uint64
	mu   sync.Mutex
	rows map[string]uint64
}

// NewDice returns dice for a seed.
func NewDice(seed uint64) *Dice { return &Dice{seed: seed, rows: map[string]uint64{}} }

// Float returns the next number in [0, 1) for name.
func (d *Dice) Float(name string) float64 {
	d.mu.Lock()
	n := d.rows[name]
	d.rows[name] = n + 1
	d.mu.Unlock()
	// FNV-1a of the name, followed by the splitmix64 finalizer.
	h := uint64(14695981039346656037)
	for i := range len(name) {
		h = (h ^ uint64(name[i])) * 1099511628211
	}
	z := d.seed*0x9e3779b97f4a7c15 ^ h + (n+1)*0xd1342543de82ef95
	z = (z ^ z>>30) * 0xbf58476d1ce4e5b9
	z = (z ^ z>>27) * 0x94d049bb133111eb
	return float64((z^z>>31)>>11) / (1 << 53)
}

// Chance returns true with probability p.
func (d *Dice) Chance(name string, p float64) bool { return d.Float(name) < p }

// Int returns a number in [0, n).
func (d *Dice) Int(name string, n int) int { return int(d.Float(name) * float64(n)) }

// Between returns a duration in [low, high).
func (d *Dice) Between(name string, low, high time.Duration) time.Duration {
	return low + time.Duration(d.Float(name)*float64(high-low))
}
