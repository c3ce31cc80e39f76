// Package node connects the components of one host and runs their loops.
//
// [Assemble] builds a [Node] from [Parts]. Package supervisor passes real parts, and package sim
// passes models, so both run the same wiring. The package contains no business logic.
package node
