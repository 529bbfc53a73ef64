package props

import (
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestParse(t *testing.T) {
	got, err := ParseTableProperties(" delta.parquet.compression.codec = ZSTD, delta.dataSkippingStatsColumns=a,b.c, owner=Ann, Bob,")
	const want = "map[delta.dataSkippingStatsColumns:a,b.c delta.parquet.compression.codec:zstd owner:Ann, Bob]"
	if err != nil || fmt.Sprint(got) != want {
		t.Errorf("got %v, %v", got, err)
	}
}

func TestRefusalsGiveTheReason(t *testing.T) {
	for text, want := range map[string]string{
		"zstd":                                   "is not name=value",
		"owner=":                                 "is not name=value",
		"a=1,a=2":                                "listed twice",
		"delta.parquet.compression.codec=brotli": "one of snappy, zstd",
		"delta.dataSkippingNumIndexedCols=-2":    "or -1 for all",
		"delta.dataskippingnumindexedcols=2":     "did you mean delta.dataSkippingNumIndexedCols?",
		"parquet.compression.codec=zstd":         "did you mean delta.parquet.compression.codec?",
		"delta.appendOnly=true":                  "must update and delete",
		"delta.enableChangeDataFeed=true":        "use silver.change.data.feed",
		"delta.constraints.positive=id > 0":      "would not honor it",
		"DELTA.appendOnly=true":                  "would not honor it",
		"sluice.keys=[]":                         "reserved",
	} {
		if _, err := ParseTableProperties(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error with %q", text, err, want)
		}
	}
}

// Tables store the name and the form of the list, so they must stay.
func TestApplyRemovesOnlyWhatTheConnectorHasSet(t *testing.T) {
	conf := map[string]string{"theirs": "1"}
	for _, step := range []struct {
		text, want string
		changed    bool
	}{
		{"", "map[theirs:1]", false},
		{"b=1,a=2", "map[a:2 b:1 sluice.properties:a,b theirs:1]", true},
		{"a=2,b=1", "map[a:2 b:1 sluice.properties:a,b theirs:1]", false},
		{"a=3", "map[a:3 sluice.properties:a theirs:1]", true},
		{"", "map[theirs:1]", true},
	} {
		props, _ := ParseTableProperties(step.text)
		next, changed := ApplyTableProperties(conf, props)
		if fmt.Sprint(next) != step.want || changed != step.changed {
			t.Fatalf("%q: got %v, %v; want %s, %v", step.text, next, changed, step.want, step.changed)
		}
		conf = next
	}
}

func TestOnlyAFormatOfTheConnectorReturnsToTheDefault(t *testing.T) {
	for managed, want := range map[string]string{"a," + propFormat: DefaultFormat, "a": "2.12.0"} {
		old := map[string]string{propFormat: "2.12.0", propManaged: managed}
		applied, _ := ApplyTableProperties(old, nil)
		expect.Equal(t, applied[propFormat], want, managed)

		rebuilt := map[string]string{}
		InheritTableProperties(rebuilt, old)
		expect.Equal(t, rebuilt[propFormat], want, managed)
	}
}
