package storedrows

import (
	"testing"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/dv"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/table/progress"
)

func TestAnIncrementCopiesOnlyNewFilesWhateverTheirTimes(t *testing.T) {
	t.Parallel()

	o, merged := newOldTable(t, "", firstFile), counters{}
	read := func(increment Increment) string {
		r := quietReader(o.sourceWith(""))
		r.Limit(increment)
		return outline(expect.Must(merged.read(t.Context(), r, 1<<20)))
	}

	first := Increment{Until: o.old}
	expect.Equal(t, read(first), "columns:t t-0-0 t-1-0 t-0-1")
	expect.Equal(t, merged[progress.CopyPositionKey], 1<<rowBits)

	o.addFile(-1, secondFile[2:])
	o.addFile(-2, secondFile[:2])
	last := Increment{Since: first.Until, Until: o.old, IsLast: true}
	expect.Equal(t, read(last), "u-0-5 t-1-7 t-1-2")
	expect.Equal(t, merged[progress.CopyPositionKey], End)

	expect.Equal(t, first.Work()/rowsPerFile, 1)
	expect.Equal(t, last.Work()/rowsPerFile, 2)
}

func TestWhichChangesOutdateAnIncrement(t *testing.T) {
	t.Parallel()

	increment := Increment{Until: newOldTable(t, "", firstFile, secondFile).old}
	last := Increment{Until: increment.Until, IsLast: true}
	remove := func(name string) func(*oldTable) {
		return func(o *oldTable) { o.commit(func(c *delta.Commit) { c.Remove(o.file(name)) }) }
	}

	for name, c := range map[string]struct {
		change                    func(*oldTable)
		outdatesAny, outdatesLast bool
	}{
		"nothing":                {func(*oldTable) {}, false, false},
		"a new file":             {func(o *oldTable) { o.addFile(3, importedFile) }, false, true},
		"the first file is gone": {remove("a"), true, true},
		"the last file is gone":  {remove("b"), true, true},
		"a row is deleted":       {func(o *oldTable) { o.file("b").DeletionVector = &dv.Descriptor{StorageType: "i"} }, true, true},
		"a column is renamed":    {func(o *oldTable) { o.old.Schema().Fields[1].Name = "m" }, true, true},
		"a column is widened":    {func(o *oldTable) { o.old.Schema().Fields[1].Type = schema.Of(schema.Double) }, true, true},
	} {
		o := newOldTable(t, "", firstFile, secondFile)
		c.change(o)
		expect.Equal(t, increment.IsOutdatedBy(o.old), c.outdatesAny, name)
		expect.Equal(t, last.IsOutdatedBy(o.old), c.outdatesLast, name)
		expect.Equal(t, Increment{}.IsOutdatedBy(o.old), false, name)
	}
}
