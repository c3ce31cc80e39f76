package history

import (
	"slices"
	"time"

	"github.com/supervisord/supervisord/autoscale"
)

// frames holds the newest frames of one service, oldest first.
//
// Elements returned to a reader are never overwritten. New frames are appended
// after them, and when the array is full the frames still needed move to a new
// array. A reader may therefore retain its view indefinitely, and reading
// copies nothing. Moving costs one copy of each retained frame per n/4 appends,
// for n retained frames.
type frames struct {
	list []autoscale.Frame
	// span is how far back from the newest frame to retain, or 0 to retain the
	// maximum.
	span time.Duration
}

func (f *frames) add(frame autoscale.Frame) {
	if n := len(f.list); n > 0 && frame.At.Before(f.list[n-1].At) {
		// The clock was set back. Appending after truncation would overwrite
		// frames that readers hold, so copy the rest.
		f.list = slices.Clone(f.list[:f.after(frame.At)])
	}
	if len(f.list) == cap(f.list) {
		f.move(frame.At)
	}
	f.list = append(f.list, frame)
}

// move copies the retained frames to a new array with 25% spare capacity.
func (f *frames) move(now time.Time) {
	stay := f.list[max(0, len(f.list)-(autoscale.MaxFrames-1)):]
	if f.span > 0 {
		i, _ := slices.BinarySearchFunc(stay, now.Add(-f.span), byTime)
		stay = stay[i:]
	}
	moved := make([]autoscale.Frame, len(stay), len(stay)+max(16, len(stay)/4))
	copy(moved, stay)
	f.list = moved
}

// view returns the frames within the span, at most MaxFrames.
func (f *frames) view() []autoscale.Frame {
	list := f.list[max(0, len(f.list)-autoscale.MaxFrames):]
	if n := len(list); n > 0 && f.span > 0 {
		i, _ := slices.BinarySearchFunc(list, list[n-1].At.Add(-f.span), byTime)
		list = list[i:]
	}
	return slices.Clip(list)
}

// after returns the index of the first frame later than at.
func (f *frames) after(at time.Time) int {
	i, _ := slices.BinarySearchFunc(f.list, at.Add(1), byTime)
	return i
}

func byTime(f autoscale.Frame, at time.Time) int { return f.At.Compare(at) }
