package tabletask

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sluice.io/sluice/internal/rebuild"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestAMistypedSaltIsTracedToItsNodeAndFile(t *testing.T) {
	for _, column := range []string{"id", "kind"} {
		simulateCase(t, column, oneTable, func(t *testing.T, r *rig) {
			file := filepath.Join(t.TempDir(), "secrets")
			reference := "${file:" + file + ":salt}"
			mergeWith := func(salt string) {
				r.Must(os.WriteFile(file, []byte("salt="+salt), 0o600))
				r.mergeAll("silver.columns.mask=" + column + " silver.columns.mask.salt=pepper" + reference)
			}

			r.send("t", 0, `a1,"kind":"x"`)
			mergeWith("peppercorn")
			mergeWith("peppercron")

			n := r.Notice(rebuild.KindNeeded, "s/a")
			expect.Contains(t, n.Text, "First check that "+reference)
			expect.Contains(t, n.Repair, "# Correct "+reference+" on node owner")
			expect.Equal(t, strings.Contains(n.Text+n.Repair, "pepper"), false)

			mergeWith("peppercorn")
			r.WantNotices("")
		})
	}
}
