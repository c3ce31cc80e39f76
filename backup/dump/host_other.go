//go:build !linux

package dump

import "errors"

func memoryFile(string) (int, error) { return -1, errors.ErrUnsupported }

func widenPipe(uintptr) {}
