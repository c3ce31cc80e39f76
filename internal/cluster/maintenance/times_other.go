//go:build !linux

package maintenance

import "time"

func bootTime() (at time.Time, known bool) { return time.Time{}, false }

func creationTime(string) (at time.Time, exists bool) { return time.Time{}, false }
