package rehearsal

import "regexp"

// UploadTag starts the tag of an image that is uploaded for a rehearsal. A token with the rehearse
// role can upload no other name, and hosts remove these images after some hours.
const UploadTag = "rehearsal"

var uploadName = regexp.MustCompile(`:` + UploadTag + `-[0-9a-f]{12}$`)

// IsUpload reports whether an image was uploaded for a rehearsal.
func IsUpload(image string) bool { return uploadName.MatchString(image) }
