package schema

// FloorDiv returns a/b rounded down, for b > 0. It converts a time to a coarser unit, also one before 1970.
func FloorDiv(a, b int64) int64 {
	if a%b < 0 {
		return a/b - 1
	}
	return a / b
}
