package docker

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
)

// This file parses Docker's progress streams for long-running
// operations.

// ProgressLine is one message of a Docker progress stream.
type ProgressLine struct {
	Stream string `json:"stream"`
	Error  string `json:"error"`
	// ID identifies the layer that Status refers to, and Detail holds its byte
	// counts.
	ID     string `json:"id"`
	Status string `json:"status"`
	Detail struct {
		Current int64 `json:"current"`
		Total   int64 `json:"total"`
	} `json:"progressDetail"`
	// Aux is a result whose format depends on the operation.
	Aux json.RawMessage `json:"aux"`
}

// ReadProgress consumes a progress stream. Docker sends the HTTP status before the work
// starts, so a failure arrives as a message, which Read returns as an error.
// All other messages are passed to onProgress, which may be nil.
func ReadProgress(from io.Reader, onProgress func(ProgressLine)) error {
	for lines := json.NewDecoder(from); ; {
		var line ProgressLine
		switch err := lines.Decode(&line); {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return fmt.Errorf("read progress: %w", err)
		case line.Error != "":
			return errors.New(strings.TrimSpace(line.Error))
		case onProgress != nil:
			onProgress(line)
		}
	}
}

// LayerProgress returns a function that passes layer progress to onProgress, or nil if onProgress
// is nil.
func LayerProgress(onProgress func(exchange.ImageLayer)) func(ProgressLine) {
	if onProgress == nil {
		return nil
	}
	phases := map[string]exchange.LayerPhase{
		"Pulling fs layer": exchange.LayerWaiting, "Waiting": exchange.LayerWaiting,
		"Downloading": exchange.LayerDownloading, "Verifying Checksum": exchange.LayerDownloading, "Download complete": exchange.LayerDownloading,
		"Extracting": exchange.LayerUnpacking, "Loading layer": exchange.LayerUnpacking,
		"Pull complete": exchange.LayerComplete, "Already exists": exchange.LayerPresent,
	}
	return func(line ProgressLine) {
		// Other messages refer to the image as a whole.
		if phase, ok := phases[line.Status]; ok && line.ID != "" {
			onProgress(exchange.ImageLayer{ID: line.ID, Phase: phase, Done: line.Detail.Current, Size: line.Detail.Total})
		}
	}
}

// OnProgressChange returns a function that calls changed for each line that differs from the
// previous line about the same layer. It passes all lines to next, which may be nil.
func OnProgressChange(changed func(), next func(ProgressLine)) func(ProgressLine) {
	type position struct {
		status string
		bytes  int64
	}
	last := map[string]position{}
	return func(line ProgressLine) {
		if now := (position{line.Status, line.Detail.Current}); now != last[line.ID] {
			last[line.ID] = now
			changed()
		}
		if next != nil {
			next(line)
		}
	}
}
