package text

import (
	"slices"
	"sync"
)

const tailSize = 4 << 10

// TailWriter retains the last 4 KiB that were written to it. The zero value is ready to
// use. A TailWriter is safe for concurrent use.
type TailWriter struct {
	mu   sync.Mutex
	text []byte
}

// Write implements io.Writer. It never fails.
func (w *TailWriter) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.text = append(w.text, p[max(0, len(p)-tailSize):]...)
	w.text = slices.Delete(w.text, 0, max(0, len(w.text)-tailSize))
	return len(p), nil
}

// String returns the retained text.
func (w *TailWriter) String() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return valid(string(w.text))
}
