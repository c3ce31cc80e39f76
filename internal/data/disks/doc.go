// Package disks measures the storage of one host, and predicts when its disk will be full.
package disks
