package context

import "slices"

func oldestFirst(children map[canceler]int) (all []canceler) {
	for child := range children {
		all = append(all, child)
	}
	slices.SortFunc(all, func(a, b canceler) int { return children[a] - children[b] })
	return all
}
