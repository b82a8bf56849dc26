package core

// EditDistance returns the Levenshtein distance between a and b: the number of bytes to insert, delete or replace to
// turn a into b.
func EditDistance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}

	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			substitution := diagonal
			if a[i] != b[j] {
				substitution++
			}
			diagonal = row[j+1]
			row[j+1] = min(substitution, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}

// NearestName returns the first of the known names with the fewest edits from name, and the number of edits. The list must not
// be empty. Only the start of a very long name is compared.
func NearestName(name string, known []string) (nearest string, edits int) {
	const maxLength = 100
	for n, candidate := range known {
		if d := EditDistance(name[:min(len(name), maxLength)], candidate); n == 0 || d < edits {
			nearest = candidate
			edits = d
		}
	}
	return nearest, edits
}
