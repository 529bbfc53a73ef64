package takeover

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/iceberg/catalog"
	"sluice.io/sluice/internal/lake/iceberg/foreign"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
)

// checkCase changes a sink, and has a pattern for each finding of Sink.Check, which begins with "note: " or "error: ".
type checkCase struct {
	change func(*stoppedSink)
	want   []string
}

func (s *stoppedSink) wantFindings(ctx context.Context, defaults config.Defaults, want ...string) {
	s.Helper()

	var lines []string
	for _, p := range (Sink{Config: s.h.cfg, Defaults: defaults}).Check(ctx, s.lake, s.h.kafka, s.h.topics) {
		expect.Equal(s.T, p.Key, "silver.continue")
		lines = append(lines, map[bool]string{true: "note: ", false: "error: "}[p.Note]+p.Reason)
	}

	matches := func(line, pattern string) bool { return regexp.MustCompile(pattern).MatchString(line) }
	if !slices.EqualFunc(lines, want, matches) {
		s.Errorf("the findings are %q, want %q", lines, want)
	}
}

func runChecks(t *testing.T, prepare func(*stoppedSink), cases map[string]checkCase) {
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()

			s := newStoppedSink(t)
			prepare(s)
			c.change(s)
			s.wantFindings(t.Context(), config.Defaults{}, c.want...)
		})
	}
}

const withoutOffsets = `note: Sluice copies .* to silver/[^ ]*\. The table stays partitioned by region\.$`

func TestValidationReportsWhereADeltaTableContinues(t *testing.T) {
	t.Parallel()

	runChecks(t, func(s *stoppedSink) { s.useDelta() }, map[string]checkCase{
		"a partition that was never read": {func(s *stoppedSink) {
			s.ingest("app-0", 1)
			s.cut("t", 1, 1)
		}, []string{`note: Sluice copies 3 files .* the offsets in the table: t:0=2, t:1=1\.$`}},
		"one offset is overridden": {func(s *stoppedSink) {
			s.ingest("app-0", 1)
			s.moveOffsets(setByUser, "t", 3)
		}, []string{"note: .* the offsets in the table: t:0=3, t:1=0"}},
		"all are set": {func(s *stoppedSink) { s.moveOffsets(setByUser, "t", 3, 2) }, []string{"note: .* that you have set: t:0=3, t:1=2"}},
		"one is missing": {
			func(s *stoppedSink) { s.moveOffsets(setByUser, "t", 3) },
			[]string{withoutOffsets, "note: The connector will not start yet, .* you have not set is t/1"},
		},
		"Spark": {
			func(s *stoppedSink) { s.ingest("0a1b2c3d-0000-4000-8000-000000000001", 7) },
			[]string{"note: .* They end with Spark's batch 7", "note: .* offsets/7"},
		},
	})
}

func TestValidationReportsEachReasonToRefuseADeltaTable(t *testing.T) {
	t.Parallel()

	const isRead = "error: the topic t has already been read into"
	prepare := func(s *stoppedSink) {
		s.useDelta()
		s.ingest("app-0", 1)
	}

	runChecks(t, prepare, map[string]checkCase{
		"the topic was read": {func(s *stoppedSink) { s.moveOffsets("WRITE", "t", 1) }, []string{withoutOffsets, isRead}},
		"it was read into an earlier bronze table": {func(s *stoppedSink) {
			s.moveOffsets("WRITE", "t", 1)
			s.useDelta("bronze.enabled=false")
		}, []string{withoutOffsets, isRead}},
		"it was read without bronze": {func(s *stoppedSink) {
			s.useDelta("bronze.enabled=false")
			s.moveOffsets("WRITE", "t", 1)
		}, []string{withoutOffsets, isRead}},
		"its first commits have expired": {func(s *stoppedSink) {
			s.moveOffsets(setByUser, "t", 1)
			records := s.progressTable("t")
			expect.Must(records.Table().Checkpoint(s.Context(), records, delta.CheckpointOptions{}))
			s.must(s.lake.Delete(s.Context(), "bronze/t/_delta_log/00000000000000000000.json"))
		}, []string{withoutOffsets, isRead}},
		"another connector has read it": {func(s *stoppedSink) {
			s.moveOffsets("WRITE", "t", 1)
			s.useDelta("name=other", "bronze.enabled=false")
		}, []string{"note: .* t:0=2"}},
		"no table": {func(s *stoppedSink) { s.useDelta("silver.continue=" + s.dir + "/none") }, []string{"error: .* no Delta table at"}},
		"silver exists": {func(s *stoppedSink) {
			expect.Must(delta.Create(s.Context(), s.lake, "silver/t", delta.CreateOptions{Schema: s.tableWith(nil).Schema()}))
		}, []string{"error: the table silver/t already exists"}},
		"two settings and a file": {func(s *stoppedSink) {
			s.useDelta("silver.partition.by=id", "silver.columns.exclude=note")
			s.must(os.Remove(s.dir + "/old/us.parquet"))
		}, []string{"note: ", "error: the partitions", "error: .* would not be hidden", "error: .*us.parquet"}},
	})
}

func TestValidationCoversEachTopicAndTableOfAnIcebergSink(t *testing.T) {
	t.Parallel()

	addTopic := func(s *stoppedSink) {
		s.broker.Topic("v", 1)
		s.h.topics = []string{"t", "u", "v"}
	}

	runChecks(t, func(*stoppedSink) {}, map[string]checkCase{
		"a further topic is empty": {addTopic, []string{"note: .* u:1=2, v:0=0"}},
		"it has a record": {func(s *stoppedSink) {
			addTopic(s)
			s.broker.Put(broker.Rec("v", 0, "k", "{}"))
		}, []string{withoutOffsets, "note: .* group old has no offsets for v"}},
		"an offset of the last topic is set": {func(s *stoppedSink) { s.moveOffsets(setByUser, "u", 1) }, []string{"note: .* u:0=1, u:1=2"}},
		"the group is ahead":                 {func(s *stoppedSink) { s.announce("b", 1) }, []string{withoutOffsets, "error: .* stop it again$"}},
		"the last table lacks a file": {
			func(s *stoppedSink) { s.must(os.Remove(s.dir + "/old/asia.parquet")) },
			[]string{"note: ", "error: db.b cannot be continued"},
		},
		"an earlier sink has written too": {func(s *stoppedSink) {
			for name := range s.entries {
				s.edit(name, `"was":`, `"kafka.connect.offsets.control-iceberg.ancient":"{}","was":`)
			}
		}, []string{"note: .* group old"}},
		"nothing was ever written": {func(s *stoppedSink) {
			s.catalog.Drop("db.b")
			s.edit("db.a", `"current-snapshot-id"`, `"unused"`)
		}, []string{`note: Sluice copies 0 files \(0 bytes\) .* t:0=0, t:1=0, u:0=0, u:1=0`}},
	})
}

func TestValidationLeavesToTheTaskWhatItHasNoTimeFor(t *testing.T) {
	t.Parallel()

	s := newStoppedSink(t)
	s.edit("db.a", "gc.enabled", catalog.LocationProperty)
	ctx, expire := context.WithCancel(t.Context())
	defer expire()

	s.catalog.Inject(func(w http.ResponseWriter, r *http.Request, serve http.HandlerFunc) {
		if strings.HasSuffix(r.URL.Path, "/b") {
			expire()
			w.WriteHeader(http.StatusGatewayTimeout)
			return
		}
		serve(w, r)
	})
	s.wantFindings(ctx, config.Defaults{}, "error: db.a .* already publishes", "note: Not everything could be checked in time")
}

func TestOldFilesAreReadOnlyWhereTheNodeAllows(t *testing.T) {
	t.Parallel()

	s := newIngestedTable(t)
	limits := config.Defaults{LakeAllowed: func(url string) (string, string) { return "not " + url, "" }}
	s.wantFindings(t.Context(), limits, "error: .* is not where the lake could be: not file:///.*/old$")

	_, err := glueFiles{s.h}.Read(t.Context(), s.dir+"/old/eu.parquet")
	wantRefusal(t, err, "outside of the lake")
}

func TestTheOldCatalogGetsTheCredentialsOfTheSink(t *testing.T) {
	t.Parallel()

	s := newStoppedSink(t)
	s.h.cfg.Catalog.Token, s.h.cfg.Catalog.Credential, s.h.cfg.Catalog.Headers = "first", "id:secret", "Realm: r"
	var hasSeenFirst atomic.Bool
	s.catalog.Inject(func(w http.ResponseWriter, r *http.Request, serve http.HandlerFunc) {
		switch token := r.Header.Get("Authorization"); {
		case strings.HasSuffix(r.URL.Path, "/tokens"):
			fmt.Fprint(w, `{"access_token":"second","token_type":"bearer"}`)
		case token == "Bearer second" && r.Header.Get("Realm") == "r":
			serve(w, r)
		default:
			hasSeenFirst.Store(token == "Bearer first")
			w.WriteHeader(http.StatusUnauthorized)
		}
	})

	s.wantFindings(t.Context(), config.Defaults{}, "note: .* group old")
	expect.Equal(t, hasSeenFirst.Load(), true)
}

func TestAPlanAddsUpItsFilesAndListsFiftyOffsets(t *testing.T) {
	t.Parallel()

	for partitions, end := range map[int32]string{50: "t:49=7.", 52: "t:49=7, and 2 more."} {
		next := map[int32]int64{}
		for partition := range partitions {
			next[partition] = 7
		}

		p := plan{[]*oldTable{{files: []foreign.File{{Size: 3}, {Size: 4}}}},
			offsets{topics: map[string]lakeformat.TakeoverTopic{"t": {Offsets: next}}}}
		expect.Contains(t, p.describe(), "2 files (7 bytes)")
		expect.Contains(t, p.describe(), end)
	}
}
