// Package files copies the directories that nginx serves out of images, and stores the copies.
package files
