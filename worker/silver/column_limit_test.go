package silver_test

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
)

// events returns the changes of records that have no key.
func (x *watched) events(values ...string) (changes []connectors.Change) {
	for _, value := range values {
		changes = append(changes, x.w.record("", value)...)
	}
	return changes
}

func TestFieldsBeyondTheColumnLimitAreRescued(t *testing.T) {
	t.Parallel()
	values := []string{
		`{"a":1,"b":1,"c":1,"id":1}`, `{"id":2,"a":2,"pod 7":[1],"hidden":1}`, `{"id":3,"b":"text","d":null,"e":0.5}`, `{"id":4,"a":4}`,
	}

	for _, mode := range []string{"cdc.format=append", "silver.scd.type=1", "silver.scd.type=2"} {
		for _, size := range []int{1, len(values)} {
			settings := []string{"cdc.format=debezium-flat", mode, "silver.keys=id", "silver.columns.max=2", "silver.columns.exclude=hidden"}
			x := newWatched(t)
			x.reads(settings...)
			for part := range slices.Chunk(values, size) {
				x.merge(x.events(part...)...)
				x.open("silver/t")
			}

			x.want(`{"a":1,"b":1,"id":1}`, `{"a":2,"b":null,"id":2}`, `{"a":4,"b":null,"id":4}`, `{"a":null,"b":null,"id":3}`)
			rows := strings.Join(canonicalRows(t, x.b, "silver/t"), "\n")
			for _, rescued := range []string{`{"c":1}`, `{"pod_x0020_7":"[1]"}`, `{"b":"text","e":0.5}`} {
				if !strings.Contains(rows, fmt.Sprintf("%q", rescued)) {
					t.Errorf("%s: no row has %s:\n%s", mode, rescued, rows)
				}
			}

			x.expect(mode, 4, "column-limit", "silver.columns.max=10")
			x.reads(append(settings, "silver.columns.max=10")...)
			x.rebuild(x.events(values[0], values[1]))
			x.expect("with the higher limit", 2)
		}
	}
}

func TestSoftDeleteKeepsFieldsBeyondTheColumnLimit(t *testing.T) {
	t.Parallel()
	x := newWatched(t)
	x.reads("cdc.format=debezium-flat", "silver.columns.max=1", "silver.delete.mode=soft")
	x.merge(x.w.record(`{"id":1}`, `{"id":1,"pod":7}`)...)
	x.merge(x.w.record(`{"id":1}`, "")...)
	if !x.has(`"_cdc_deleted":true`, `{\"pod\":7}`) {
		t.Errorf("the rows are %s", canonicalRows(t, x.b, "silver/t"))
	}
}

func TestColumnsOfADatabaseAreNotLimited(t *testing.T) {
	t.Parallel()
	x := newWatched(t, "silver.columns.max=1")
	x.merge(x.w.pg("c", 1, 1, 1, `{"id":1,"a":1,"b":2}`)...)
	x.want(`{"a":1,"b":2,"id":1}`)
	x.expect("without a schema", 1)
}

func TestColumnLimitKeepsExistingColumns(t *testing.T) {
	t.Parallel()
	x := newWatched(t)
	x.reads("cdc.format=append")
	x.merge(x.events(`{"a":1,"b":1,"c":1}`)...)
	x.expect("without a limit", 1)

	x.reads("cdc.format=append", "silver.columns.max=1")
	x.merge(x.events(`{"a":2,"b":2,"c":2}`)...)
	x.expect("with known fields", 2)

	x.merge(x.events(`{"c":3,"d":3}`)...)
	x.want(`{"a":1,"b":1,"c":1}`, `{"a":2,"b":2,"c":2}`, `{"a":null,"b":null,"c":3}`)
	x.expect("with a new field", 3, "column-limit")
}

// The memory that is allocated stands for the work. The test is not parallel, since that figure is the whole process's.
func TestANewFieldNameCostsNoMoreThanEarlierOnes(t *testing.T) {
	const namesPerMerge = 2000
	x := newWatched(t)
	x.reads("cdc.format=append", "silver.columns.max=20")

	var allocated []uint64
	for merge := range 10 {
		var values []string
		for i := range namesPerMerge {
			values = append(values, fmt.Sprintf(`{"pod_%d":1}`, merge*namesPerMerge+i))
		}

		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		x.merge(x.events(values...)...)
		runtime.ReadMemStats(&after)
		allocated = append(allocated, after.TotalAlloc-before.TotalAlloc)
	}

	x.expect("with 20,000 names", 10*namesPerMerge, "column-limit")
	if slices.Min(allocated[7:]) > 2*slices.Min(allocated[:3]) {
		t.Errorf("the merges have allocated %v bytes", allocated)
	}
}

func TestTheStructsAndColumnsOfAnEventShareTheRoom(t *testing.T) {
	t.Parallel()
	x := newSink(t, appendFormat, asStructs, "silver.columns.max=7")
	x.merge(x.values(`{"n":0,"u":{"a":1},"v":{"a":1},"w":{"a":1}}`)...)
	x.merge(x.values(`{"n":1,"u":{"b":1,"c":1},"v":{"b":1,"c":1},"w":{"b":1},"more":1}`)...)

	got := []int{len(x.typeOf("u").Fields), len(x.typeOf("v").Fields), len(x.typeOf("w").Fields)}
	if !slices.Equal(got, []int{3, 2, 1}) || x.typeOf("more").Kind != schema.Void {
		t.Errorf("the structs have %v members, and the last field is %s", got, x.typeOf("more"))
	}
}
