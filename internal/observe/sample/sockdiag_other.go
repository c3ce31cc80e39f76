//go:build !linux

package sample

import "errors"

func dump([]byte, func(socket []byte)) error { return errors.ErrUnsupported }
