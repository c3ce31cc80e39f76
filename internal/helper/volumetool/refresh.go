package volumetool

import (
	"archive/tar"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"path"
	"slices"
)

// Sums maps the files and symbolic links in a directory to checksums of their content.
type Sums map[string]string

// maxSums limits the memory for one directory.
const maxSums = 500_000

// SumArchive reads a tar archive of a directory's content.
func SumArchive(from io.Reader) (Sums, error) {
	sums := Sums{}
	for archive := tar.NewReader(from); len(sums) < maxSums; {
		h, err := archive.Next()
		if err == io.EOF {
			return sums, nil
		}
		if err != nil {
			return nil, err
		}
		switch name := path.Clean(h.Name); h.Typeflag {
		case tar.TypeSymlink:
			sums[name] = sumOfLink(h.Linkname)
		case tar.TypeLink:
			sums[name] = sums[path.Clean(h.Linkname)]
		case tar.TypeReg:
			if sums[name], err = sumOf(archive); err != nil {
				return nil, err
			}
		}
	}
	return nil, fmt.Errorf("the directory has more than %d files", maxSums)
}

func sumOfLink(target string) string { return "link to " + target }

func sumOf(content io.Reader) (string, error) {
	h := sha256.New()
	_, err := io.Copy(h, content)
	return hex.EncodeToString(h.Sum(nil)), err
}

// RefreshPlan maps the name of each file that a volume may need from a new image to the conditions for that.
type RefreshPlan map[string]RefreshedFile

// RefreshedFile is a file of a new image.
type RefreshedFile struct {
	Sum string `json:"sum"`
	// Add is set if the volume gets the file if it lacks it.
	Add bool `json:"add,omitempty"`
	// Replaces lists the checksums of the earlier images' versions. Any other version is the application's.
	Replaces []string `json:"replaces,omitempty"`
	// Keep is set if no existing file may be replaced.
	Keep bool `json:"keep,omitempty"`
	// Asset is set for a file that browsers load, unless Keep is. It may replace the copy of an unknown image.
	Asset bool `json:"asset,omitempty"`
}

func (f RefreshedFile) isKnown(sum string) bool {
	return sum == f.Sum || slices.Contains(f.Replaces, sum)
}

func isAsset(name string) bool {
	return slices.Contains([]string{".css", ".htm", ".html", ".js", ".map", ".mjs", ".svg", ".wasm", ".woff", ".woff2"}, path.Ext(name))
}

// PlanRefresh compares a new image's directory with those of earlier images. If all of those had a file that the
// volume lacks, the application has deleted it, so it is not added.
func PlanRefresh(image Sums, earlier []Sums, onlyAdds bool) RefreshPlan {
	plan := RefreshPlan{}
	for name, sum := range image {
		f := RefreshedFile{Sum: sum, Add: len(earlier) == 0, Keep: onlyAdds, Asset: !onlyAdds && isAsset(name)}
		for _, old := range earlier {
			if was, had := old[name]; !had {
				f.Add = true
			} else if was != sum && !slices.Contains(f.Replaces, was) {
				f.Replaces = append(f.Replaces, was)
			}
		}
		if f.Add || f.Asset || (len(f.Replaces) > 0 && !onlyAdds) {
			plan[name] = f
		}
	}
	return plan
}
