package problems

import "slices"

// In returns the problems of a side project. For "", it returns the problems of the main project,
// the hosts and the cluster.
func In(all []Problem, project string) []Problem {
	return slices.DeleteFunc(slices.Clone(all), func(p Problem) bool { return p.Project != project })
}
