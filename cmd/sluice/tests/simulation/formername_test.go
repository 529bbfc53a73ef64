package simulation

import (
	"strings"
	"testing"
)

// With variables in its path, a rebuilt table has progress in all topics, and so also in that of its former name.
func TestAnErasureReachesTheFormerNameOfARebuiltTable(t *testing.T) {
	simulate(t, 1, setup{kinds: []kind{plain}, variablePath: true}, func(w *world) {
		for name := range strings.SplitSeq("settle, rename the table, settle, rebuild, settle, erase", ", ") {
			w.take(name, plain)
		}
	})
}
