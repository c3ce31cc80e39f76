package sink

import (
	"fmt"
	"path/filepath"
	"strings"
)

// CheckLocation returns an error unless a location is an S3 URL or an absolute path.
func CheckLocation(location string) error {
	if strings.HasPrefix(location, "s3://") {
		_, _, err := ParseS3(location)
		return err
	}
	if !filepath.IsAbs(location) || filepath.Clean(location) == "/" {
		return fmt.Errorf("invalid backup location %q: expected s3://BUCKET/PREFIX or the absolute path of a directory", Redact(location))
	}
	return nil
}
