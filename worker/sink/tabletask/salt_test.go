package tabletask

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/lifecycle"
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

			n := r.Notice(apitypes.KindRebuildNeeded, "s/a")
			expect.Contains(t, n.Repair, "or was wrong on the node that wrote the table")
			expect.Contains(t, n.Repair, "# If "+reference+" is wrong on node owner")
			expect.Equal(t, strings.Contains(n.Text+n.Repair, "pepper"), false)

			mergeWith("peppercorn")
			r.WantNotices("")
		})
	}
}

func TestTablesWithDifferentSaltsFromOneReferenceNeedAttention(t *testing.T) {
	for name, fix := range map[string]struct{ salt, rebuilt, settings string }{
		"a mistyped salt":     {salt: "peppercorn", rebuilt: "u"},
		"a deliberate change": {salt: "peppercron", rebuilt: "t"},
		"a salt of its own":   {salt: "peppercorn", settings: "topic.override.u.silver.columns.mask.salt=peppercron"},
		"a removed topic":     {salt: "peppercorn", settings: "topics=t"},
		"no masks":            {settings: "silver.columns.mask= silver.columns.mask.salt="},
	} {
		simulateCase(t, name, "silver.path=s/${topic}", func(t *testing.T, r *rig) {
			file := filepath.Join(t.TempDir(), "secrets")
			merge := func(topic, salt, settings string) {
				r.Must(os.WriteFile(file, []byte("salt="+salt), 0o600))
				r.Configure("silver.columns.mask=kind silver.columns.mask.salt=${file:" + file + ":salt} " + settings)
				task := r.TableTask()
				task.ID.Table = "s/" + topic
				task.Topics = []string{topic}
				r.task = r.owner.Start(task, runSupervised)
				r.settle()
				r.stop()
			}

			r.send("t", 0, `a1,"kind":"x"`)
			merge("t", "peppercorn", "")
			r.WantNotices("")
			expect.Must(r.Lake.Stat(r.ctx, "_sluice/columns/salts/c/"+r.Config.SaltFingerprint()+"/t/s%2Ft")) // The name is stored.

			r.send("u", 1, `a1,"kind":"x"`)
			merge("u", "peppercron", "")
			n := r.Notice("mask-lost", "")
			expect.Contains(t, n.Text, "s/t", "s/u", file)
			expect.Equal(t, strings.Contains(n.Text+n.Repair, "pepper"), false)

			merge("t", "peppercorn", "")
			r.WantNotices("mask-lost:")

			if fix.rebuilt == "" {
				merge("t", fix.salt, fix.settings)
			} else {
				r.submit("s/"+fix.rebuilt, lifecycle.Rebuild)
				merge(fix.rebuilt, fix.salt, "")
			}
			expect.Equal(t, r.Notice("mask-lost", "").Text, "")
		})
	}
}
