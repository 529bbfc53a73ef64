package export

import (
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestAPlainAppendAnswersOnlyForItsAncestors(t *testing.T) {
	t.Parallel()
	// Capitals are known to be plain, and f is of a foreign writer.
	summaries := map[rune]map[string]string{
		'A': {contentKey: "c", "operation": string(opAppend), plainKey: "true"},
		'R': {contentKey: "c", "operation": string(opReplace), plainKey: "true"},
		'a': {contentKey: "c", "operation": string(opAppend)},
		'r': {contentKey: "c", "operation": string(opReplace)},
		'f': {"operation": string(opAppend)},
	}

	for initials, want := range map[string]bool{"raA": true, "aAR": true, "fR": true, "aR": false, "arA": false, "Aa": false, "afA": false} {
		var history []snapshot
		for i, initial := range initials {
			history = append(history, snapshot{ID: int64(i + 1), ParentID: int64(i), Summary: summaries[initial]})
		}
		if got := arePlain(history); got != want {
			t.Errorf("the history %s is plain: %t", initials, got)
		}
	}
}

func TestWhoHasSetVectorization(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		value, turnedOff, content, plain string
		isOfUser                         bool
	}{
		{"", "", "c", "true", false},
		{"true", "true", "c", "", true},
		{"false", "true", "c", "false", false},
		{"false", "", "c", "false", true},
		{"false", "", "c", "", false},
		{"false", "", "", "", true},
	} {
		entry := remote{
			Properties: map[string]string{vectorizedKey: c.value, turnedOffKey: c.turnedOff},
			SnapshotID: 1,
			Snapshots:  []snapshot{{ID: 1, Summary: map[string]string{contentKey: c.content, plainKey: c.plain}}},
		}
		if got := entry.hasOwnVectorization(); got != c.isOfUser {
			t.Errorf("%+v: a user has set it: %t", c, got)
		}
	}
}

func TestOneFileWithOtherEncodingsTurnsVectorizedReadsOff(t *testing.T) {
	t.Parallel()

	publishing(t, delta.CreateOptions{Configuration: map[string]string{delta.PropParquetVersion: "1.0.0"}}, func(p *published) {
		isOffInExport := func() bool {
			return strings.Contains(string(expect.Must(Load(p.Context(), p.table, "s3://lake", 0, nil)).Metadata), vectorizedKey)
		}

		p.change("+a").publish()
		expect.Equal(t, p.change("+b").change("-b +c").publish().Properties[vectorizedKey], "")
		expect.Equal(t, isOffInExport(), false)

		untagged := logged("x")
		untagged.Tags = nil
		p.commit(func(c *delta.Commit) { c.Append(untagged) })
		expect.Equal(t, isOffInExport(), true)
		expect.Equal(t, p.change("-x +d").publish().Properties[vectorizedKey], "false", "a stream still reads that file")
	})

	expect.Equal(t, areTaggedPlain(slices.Values([]*delta.Add{new(logged("a")), {}})), false)
}
