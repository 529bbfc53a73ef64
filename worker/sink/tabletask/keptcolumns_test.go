package tabletask

import (
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/evolve"
)

// The filter leaves the replacement other first values than the table had.
func TestACorrectionKeepsWhatValuesHaveDecided(t *testing.T) {
	for name, c := range map[string]struct{ words, column, want string }{
		"text after codes":       {`a2,"v":1234567.5 a3,"v":"a" a4,"v":"b" a5,"v":"c"`, "string retyped", "1234567.5 a b c"},
		"text, then placeholder": {`a1,"v":"a" a2,"v":"" a3,"v":7`, "string", " 7"},
		"a placeholder first":    {`a1,"v":1.5 a2,"v":"" a3,"v":7`, "double", "7 null"},
		"only placeholders":      {`a1,"v":"" a2,"v":""`, "string untyped", ""},
	} {
		simulateCase(t, name, "", func(t *testing.T, r *rig) {
			r.send("t", 0, c.words)
			r.mergeAll("")
			r.mergeAll("silver.filter=after.id>1")
			r.wantLive("s/a", 1)
			r.WantRows("s/a", c.want, "v")

			columns := r.Snapshot("s/a").Schema()
			v := columns.Fields[columns.Index("v")]
			expect.Equal(t, strings.TrimSpace(fmt.Sprint(v.Type, " ", evolve.TypingOf(&v))), c.column)
		})
	}
}
