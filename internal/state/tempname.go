package state

import (
	"crypto/rand"
	"strings"
)

// This file names the containers and volumes that exist only during an operation.

// TempName returns a random name that shows its purpose, such as "svd-restore-k3vq7xw2ab".
func TempName(purpose string) string {
	return "svd-" + purpose + "-" + strings.ToLower(rand.Text()[:10])
}
