// Package capacity estimates how a service would behave under a different
// scaling policy. [Turns] finds what would have changed a decision, [Simulate]
// runs a policy against a load, and [Recommend] suggests a policy for the
// recorded load.
//
// The package is pure: it reads no clock and no files, and equal inputs give
// equal results.
package capacity
