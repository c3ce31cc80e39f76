// Package tempname names the containers and volumes that exist only during an operation.
package tempname

import (
	"crypto/rand"
	"strings"
)

// New returns a random name that shows its purpose, such as "svd-restore-k3vq7xw2ab".
func New(purpose string) string {
	return "svd-" + purpose + "-" + strings.ToLower(rand.Text()[:10])
}
