// Package images fetches container images to this host, from another host or
// from their registry, and removes images used only by releases that are no
// longer retained.
//
// It never removes an image that this cluster did not run.
package images
