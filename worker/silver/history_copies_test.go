package silver_test

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"sluice.io/sluice/internal/lakeformat/logpos"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/silver"
)

func TestACopyAddsNoVersionToAnUnchangedRow(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		copied   string
		versions int
	}{
		"the same values":  {`{"id":0,"n":2}`, 2},
		"a new NULL":       {`{"id":0,"n":2,"note":null}`, 2},
		"a dropped column": {`{"id":0}`, 2},
		"a renamed column": {`{"id":0,"m":2}`, 2},
		"another value":    {`{"id":0,"n":3}`, 3},
		"NULL":             {`{"id":0,"n":null}`, 3},
		"a new value":      {`{"id":0,"n":2,"m":2}`, 3},
	} {
		s := newCutter(t, "postgresql", false)
		for range 2 {
			s.ts += 1000
			s.change(0, false)
		}

		for range 2 {
			s.ts += 1000
			s.commit += 2
			s.send("r", "last_in_data_collection", 0, 0, "", test.copied, logpos.HeaderFrom, strconv.Itoa(s.commit))
		}

		events := slices.Repeat(s.take(0, 9), 2)
		for _, size := range []int{1, 3, 8} {
			x := newCutBench(t, 2)
			for batch := range slices.Chunk(events, size) {
				x.merge(batch...)
			}
			rows := canonicalRows(t, x.b, "silver/t")
			text := strings.Join(rows, "\n")
			if len(rows) != test.versions || strings.Count(text, `"__END_AT":null`) != 1 || !strings.Contains(text, `"n":2`) {
				t.Errorf("%s, in batches of %d: want %d versions, got\n%s", name, size, test.versions, text)
			}

			conf := sinkConfig()
			conf.SilverSCDType = 2
			options := silver.Options{Bucket: x.b, Path: "silver/t", Connector: "c", Config: conf}
			story, err := silver.Explain(t.Context(), options, simPast{&simRun{bronze: events}}, silver.Question{Key: map[string]string{"id": "0"}})
			if err != nil || !*story.Agrees {
				t.Errorf("%s, in batches of %d: the explanation is %+v, %v", name, size, story, err)
			}
		}
	}
}

func TestACopyLeavesNoExcludedValueInTheCurrentVersion(t *testing.T) {
	t.Parallel()
	for excluded, want := range map[string]struct {
		stays    bool
		versions int
	}{`["n"]`: {false, 1}, `["m","n"]`: {false, 1}, `damaged`: {false, 2}, `["other"]`: {true, 1}} {
		s := newCutter(t, "postgresql", false)
		s.ts += 1000
		s.change(0, false)
		s.ts += 1000
		s.commit += 2
		s.send("r", "last_in_data_collection", 0, 0, "", `{"id":0}`, logpos.HeaderFrom, strconv.Itoa(s.commit), hiding.HeaderExcluded, excluded)

		events := s.take(0, 9)
		for _, size := range []int{1, 8} {
			x := newCutBench(t, 2)
			for batch := range slices.Chunk(events, size) {
				x.merge(batch...)
			}
			rows := canonicalRows(t, x.b, "silver/t")
			current := slices.IndexFunc(rows, func(row string) bool { return strings.Contains(row, `"__END_AT":null`) })
			if current < 0 || strings.Contains(rows[current], `"n":1`) != want.stays || len(rows) != want.versions {
				t.Errorf("%s is excluded, in batches of %d: got %q", excluded, size, rows)
			}
		}
	}
}

func TestARowFromTheMiddleOfACopyAddsNoVersionEither(t *testing.T) {
	t.Parallel()
	s := newCutter(t, "postgresql", false)
	s.change(0, false)
	s.ts += 1000
	s.commit += 2
	s.send("r", "true", 0, 0, "", s.row(0))

	x := newCutBench(t, 2)
	for _, event := range s.take(0, 9) {
		x.merge(event)
	}

	if rows := canonicalRows(t, x.b, "silver/t"); len(rows) != 1 {
		t.Errorf("the unchanged row has these versions: %s", rows)
	}
}
