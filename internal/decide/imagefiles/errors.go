package imagefiles

import "errors"

// InvalidError is a fault of the image or the compose file, which no retry mends.
type InvalidError string

func (e InvalidError) Error() string { return string(e) }

// ErrNoDirectory means that image_dir names no directory in the image.
const ErrNoDirectory InvalidError = "the image has no such directory"

// IsInvalid reports whether err wraps an InvalidError.
func IsInvalid(err error) bool {
	_, is := errors.AsType[InvalidError](err)
	return is
}
