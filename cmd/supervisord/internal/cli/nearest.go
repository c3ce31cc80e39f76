package cli

import "strings"

// nearest returns the name most similar to word, or "" if none is close.
func nearest(word string, names []string) string {
	word = strings.ToLower(word)
	best := ""
	least := min(len(word), 1+max(1, len(word)/3))
	for _, name := range names {
		d := distance(word, strings.ToLower(name))
		if len(word) > 2 && strings.HasPrefix(strings.ToLower(name), word) {
			d = min(d, 1)
		}
		if d < least {
			best = name
			least = d
		}
	}
	return best
}

// distance returns the edit distance between a and b, counting insertions,
// deletions, substitutions and adjacent transpositions (optimal string
// alignment).
func distance(a, b string) int {
	x := []rune(a)
	y := []rune(b)
	rows := make([][]int, len(x)+1)
	for i := range rows {
		rows[i] = make([]int, len(y)+1)
		rows[i][0] = i
	}
	for j := range rows[0] {
		rows[0][j] = j
	}
	for i := 1; i <= len(x); i++ {
		for j := 1; j <= len(y); j++ {
			replace := 1
			if x[i-1] == y[j-1] {
				replace = 0
			}
			rows[i][j] = min(rows[i-1][j]+1, rows[i][j-1]+1, rows[i-1][j-1]+replace)
			if i > 1 && j > 1 && x[i-1] == y[j-2] && x[i-2] == y[j-1] {
				rows[i][j] = min(rows[i][j], rows[i-2][j-2]+1)
			}
		}
	}
	return rows[len(x)][len(y)]
}
