package exchange

import "time"

// ImagePull is a host's progress in fetching an image.
type ImagePull struct {
	Host  string `json:"host"`
	Image string `json:"image"`
	// Source is the host that the image is copied from, or empty for the
	// registry.
	Source string    `json:"source,omitempty"`
	Began  time.Time `json:"began"`
	// Ended is zero while the pull is in progress.
	Ended time.Time `json:"ended,omitzero"`
	// Error is the reason this attempt failed.
	Error  string       `json:"error,omitempty"`
	Layers []ImageLayer `json:"layers"`
}

// ImageLayer is a host's progress on one layer of an image.
type ImageLayer struct {
	ID    string     `json:"id"`
	Phase LayerPhase `json:"phase"`
	// Done and Size are the bytes downloaded or unpacked, depending on the
	// phase. They are 0 if Docker does not report them.
	Done int64 `json:"done_bytes,omitempty"`
	Size int64 `json:"size_bytes,omitempty"`
}

// LayerPhase is the phase of a layer in a pull.
type LayerPhase string

// The phases, in order. LayerPresent means that the host already had the layer.
const (
	LayerWaiting     LayerPhase = "waiting"
	LayerDownloading LayerPhase = "downloading"
	LayerUnpacking   LayerPhase = "unpacking"
	LayerComplete    LayerPhase = "complete"
	LayerPresent     LayerPhase = "present"
)
