package admin

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/worker/silver/table/progress"
)

// changingTable is an appended table whose masks change.
type changingTable struct {
	*delta.Table
	t *testing.T
}

func masking(column string) smt.TransformConfig { return smt.TransformConfig{Masks: []string{column}} }

func newChangingTable(t *testing.T, mask string) changingTable {
	table, err := delta.Create(t.Context(), mem.New("lake"), "t", delta.CreateOptions{
		Schema:        schema.Schema{Fields: []schema.Field{{Name: "n", Type: schema.Of(schema.Long), Nullable: true}}},
		Configuration: map[string]string{PropTransformConfigs: NewTransformConfigs(masking(mask)).String()},
	})
	c := changingTable{table, t}
	c.must(err)
	c.advance("state", 0)
	return c
}

func (c changingTable) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c changingTable) advance(progressKey string, to int64) {
	from, exists := c.Cached().Txn("sluice/c/" + progressKey)
	if !exists {
		from = -1
	}

	change := c.NewCommit(c.Cached())
	change.Progress("sluice/c/"+progressKey, from, to)
	c.must(change.Do(c.t.Context()).Err)
}

// mask masks another column instead, and returns the transform configs afterwards.
func (c changingTable) mask(column string) TransformConfigs {
	c.must(editProperties(c.t.Context(), c.Table, func(s *delta.Snapshot, properties map[string]string) (err error) {
		properties[PropTransformConfigs], err = NextTransformConfigs(s, masking(column))
		return err
	}))

	r, err := TransformConfigsOf(c.Cached(), smt.TransformConfig{})
	c.must(err)
	return r
}

func TestOnlyPropertiesWithRowsKeepTheirEra(t *testing.T) {
	c := newChangingTable(t, "a")
	c.advance(progress.AppendedKey("t", 0), 5)
	c.advance(progress.AppendedKey("t", 1), 2)
	c.mask("quiet")
	c.mask("b")
	c.advance(progress.AppendedKey("t", 1), 3)
	c.mask("b")
	c.advance(progress.AppendedKey("t", 1), 4)
	c.mask("late")
	c.advance(progress.LateKey("t", 0), 1)
	c.advance(progress.LateKey("t", 1), 2)

	var got []string
	for _, era := range c.mask("d").Eras {
		got = append(got, fmt.Sprint(era.Masks, era.Until, era.Late))
	}
	want := []string{"[a] map[t:0:5 t:1:2] 0", "[b] map[t:0:5 t:1:4] 0", "[late] map[t:0:5 t:1:4] 3", "[d] map[] 0"}
	if !slices.Equal(got, want) {
		t.Errorf("the eras are %q, want %q", got, want)
	}
}

func TestLossesOutliveTheirErasAndRepeatedRebuilds(t *testing.T) {
	c := newChangingTable(t, "a")
	var r TransformConfigs
	for i := range int64(maxTransformConfigs + 1) {
		c.advance(progress.AppendedKey("t", 0), i+1)
		r = c.mask([]string{"b", "c", "d"}[i%3])
	}
	if len(r.Eras) != maxTransformConfigs || !r.Eras[0].Unsure || len(r.Earlier) != 2 {
		t.Fatalf("the transform configs are %s", r)
	}

	for range 2 {
		rebuilt := newChangingTable(t, "c")
		c.must(editProperties(t.Context(), rebuilt.Table, func(s *delta.Snapshot, properties map[string]string) (err error) {
			properties[PropTransformConfigs], err = transformConfigsAfterCopy(s, c.Cached())
			return err
		}))
		c = rebuilt

		r = c.mask("c")
		lost := map[string]bool{}
		for _, transforms := range r.Earlier {
			lost[transforms.Masks[0]] = true
		}
		if fmt.Sprint(slices.Sorted(maps.Keys(lost)), r.Imported.Masks) != "[a b d] [c]" {
			t.Errorf("after a rebuild, the transform configs are %s", r)
		}
	}
}
