// Package spelling finds the name that was probably meant by an unknown one. It is used for the settings of a node, the
// keys of a connector and the properties of a Kafka client.
package spelling

import (
	"strings"

	"github.com/hbollon/go-edlib"
)

var separators = strings.NewReplacer("_", ".", "-", ".")

// Fold returns the same text for names that differ only in case or in the separators between words.
func Fold(name string) string { return separators.Replace(strings.ToLower(name)) }

// Nearest returns the known name with the fewest edits to name, both folded, or "" if all of them need more than most
// edits. Among equals the first one counts.
func Nearest(name string, known []string, most int) string {
	best, least := "", most+1
	folded := Fold(name)
	for _, k := range known {
		candidate := Fold(k)
		if len(folded)-len(candidate) >= least { // This keeps a very long name cheap.
			continue
		}
		if d := Distance(folded, candidate); d < least {
			best, least = k, d
		}
	}

	return best
}

// Distance is the number of characters to change, add, drop or swap to get from a to b. A swap counts once, because it is the most common
// typo, and short names are allowed only one edit.
func Distance(a, b string) int { return edlib.OSADamerauLevenshteinDistance(a, b) }
