// Package helpers keeps supervisord's own containers on this host running and up to date.
package helpers
