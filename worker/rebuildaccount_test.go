package worker

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/connectors/delta/optimize"
	"sluice.io/sluice/connectors/store"
	"sluice.io/sluice/connectors/store/storetest"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/rebuild"
	"sluice.io/sluice/worker/internal/taskkit/lifecycle"
	"sluice.io/sluice/worker/internal/taskkit/rebuildlog"
)

const monthByAt = "silver.retention.ms=2592000000\nsilver.retention.column=at\n"

// addSignups fills a table with files of three, two and one rows, of which bronze has only the last two files. The rows 1 and 2 have an old
// signup, and row 3 expires in an hour.
func (r eventRig) addSignups() {
	const day = 24 * time.Hour
	event := func(n int, age, signupAge time.Duration) string {
		ago := func(d time.Duration) string { return time.Now().Add(-d).Format(time.RFC3339) }
		return fmt.Sprintf(`{"n":%d,"user":%d,"at":%q,"signup":%q}`, n, max(n, 2), ago(age), ago(signupAge))
	}

	r.add(monthByAt, event(1, 0, 400*day), event(2, 9*day, 90*day), event(3, 30*day-time.Hour, 0))
	r.add(monthByAt, event(4, 0, 0), event(5, 0, 0))
	r.add(monthByAt, event(6, 0, 0))
	r.stop()
	r.expire(3)
}

func losingFile(index int) func(eventRig) {
	return func(r eventRig) {
		files := slices.SortedFunc(r.snapshot(itemsPath).Files(), optimize.Age)
		r.must(r.lake.Delete(r.t.Context(), itemsPath+"/"+files[index].Path))
		r.send(`{"n":7}`, `{"n":8}`, `{"n":9}`) // They must not make up for the lost rows.
	}
}

// The requests are those of an automatic rebuild, which no node has checked.
func TestRebuildAccountsForEveryRow(t *testing.T) {
	t.Parallel()
	bySignup := rebuildlog.Losses{Retention: rebuildlog.Retention{Ms: 2592000000, Column: "signup"}}
	for name, c := range map[string]struct {
		settings string
		prepare  func(eventRig)
		accepted rebuildlog.Losses
		// want is the account of a rebuild that succeeds, and refusal a part of the notice of one that is given up.
		want, refusal string
	}{
		"no change": {want: "3 copied; 3 replaced from bronze"},
		"a key":     {settings: "silver.keys=user", want: "2 copied; 3 replaced from bronze; 1 left out for a repeated key"},
		"a filter": {
			settings: "silver.filter=after.n > 4",
			want:     "2 replaced from bronze; 3 left out by silver.filter; 1 left out by the properties or as dead letters, but still in bronze",
		},
		"the old retention": {
			prepare: func(eventRig) { pass(2 * time.Hour) },
			want:    "2 copied; 3 replaced from bronze; 1 already expired under the old retention",
		},
		"a shorter retention": {settings: "silver.retention.ms=86400000", refusal: "2 dropped by the new retention"},
		"another column":      {settings: "silver.retention.column=signup", refusal: "2 dropped by the new retention"},
		"another column with consent": {
			settings: "silver.retention.column=signup",
			accepted: bySignup,
			want:     "1 copied; 3 replaced from bronze; 2 dropped by the new retention",
		},
		"a lost file":            {prepare: losingFile(0), refusal: "3 lost with missing files"},
		"a file that bronze has": {prepare: losingFile(1), want: "3 copied; 3 replaced from bronze; 3 added from new records or dead letters"},
		"a lost file with consent": {
			prepare:  losingFile(0),
			accepted: rebuildlog.Losses{MissingRows: 3},
			want:     "3 replaced from bronze; 3 lost with missing files; 3 added from new records or dead letters",
		},
		"a log with more rows than its file": {prepare: eventRig.overstateRows, accepted: bySignup, refusal: "do not add up"},
	} {
		t.Run(name, func(t *testing.T) {
			withEventRig(t, func(r eventRig) {
				r.addSignups()
				if c.prepare != nil {
					c.prepare(r)
				}
				order := func(p rebuildlog.Properties) { p.SetOrder(rebuildlog.Order{Accepted: c.accepted}) }
				r.must(rebuildlog.Edit(r.t.Context(), r.snapshot(itemsPath).Table(), order))

				if c.refusal == "" {
					r.rebuild(monthByAt + c.settings)
					if got := rebuild.ReceiptIn(rebuildlog.Of(r.snapshot(itemsPath))).Rows.String(); got != c.want {
						r.t.Errorf("the account is %q, want %q", got, c.want)
					}
				} else {
					r.wantRefusal(monthByAt+c.settings, c.refusal)
				}

				if left := rebuildlog.Of(r.snapshot(itemsPath)).Order(); left != (rebuildlog.Order{}) {
					r.t.Errorf("the next rebuild would have the order %+v", left)
				}
			})
		})
	}
}

// overstateRows makes the log count four rows in the file that has three.
func (r eventRig) overstateRows() {
	s := r.snapshot(itemsPath)
	file := slices.MinFunc(slices.Collect(s.Files()), optimize.Age)
	data, err := r.lake.Get(r.t.Context(), itemsPath+"/"+file.Path)
	r.must(err)
	r.must(r.lake.Put(r.t.Context(), itemsPath+"/copy.parquet", data))

	c := s.Table().NewCommit(s)
	c.Remove(file)
	c.Append(delta.Add{Path: "copy.parquet", Size: file.Size, Stats: `{"numRecords":4}`, Written: &delta.Written{Size: file.Size, Rows: 4}})
	r.must(c.Do(r.t.Context()).Err)
}

// wantRefusal checks that a rebuild is given up, and that its settings then take no rows from the old table either.
func (r eventRig) wantRefusal(settings, reason string) {
	r.t.Helper()
	had := rowsIn(r.snapshot(itemsPath))
	r.submit(lifecycle.Rebuild, eventSettings(settings)...)
	passUntil(r.t, "the rebuild has ended", func() bool { return r.state() == lifecycle.State{} })
	pass(time.Minute)

	tells := func(n notice.Notice) bool { return n.Kind == rebuild.KindAbandoned && strings.Contains(n.Text, reason) }
	if has := rowsIn(r.snapshot(itemsPath)); has < had || !slices.ContainsFunc(r.notices.All(), tells) {
		r.t.Errorf("the table has %d of %d rows, and the notices are %v", has, had, r.notices.All())
	}
}

// lateLake holds back the commit that replaces a table, whose sender gets no answer.
type lateLake struct {
	store.Bucket
	deliver atomic.Pointer[func() error]
}

func (l *lateLake) PutIfAbsent(ctx context.Context, key string, data []byte) error {
	deliver := func() error { return l.Bucket.PutIfAbsent(context.WithoutCancel(ctx), key, data) }
	if !strings.Contains(string(data), `"operation":"REBUILD"`) {
		return deliver()
	}

	l.deliver.Store(&deliver)
	<-ctx.Done()
	return store.ErrUnknownOutcome
}

// The last commit of a rebuild arrives before each write in turn with which the next run acts on another request.
func TestLateCommitOfARebuildLosesNoRow(t *testing.T) {
	t.Parallel()
	for _, request := range []lifecycle.Request{lifecycle.Rebuild, lifecycle.Cancel} {
		for arrival := range int64(10) {
			withEventRig(t, func(r eventRig) {
				r.addSignups()
				want := r.content()

				lake := &lateLake{Bucket: r.lake}
				r.lake = lake
				r.submit(lifecycle.Rebuild, eventSettings(monthByAt)...)
				passUntil(r.t, "the last commit is on its way", func() bool { return lake.deliver.Load() != nil })
				r.stop()
				r.must(lifecycle.Submit(r.t.Context(), lake, itemsPath, request))

				var writes atomic.Int64
				r.lake = storetest.Wrap(lake.Bucket).Before(storetest.Any, func(_ context.Context, q storetest.Request) error {
					if q.Changes() && writes.Add(1) == arrival+1 {
						r.t.Log("the late commit ends with", (*lake.deliver.Load())())
					}
					return nil
				})
				r.restart(r.settings...)
				r.awaitMerged()

				if got := r.content(); got != want {
					r.t.Errorf("after request %d, with the commit before write %d, the table has:\n%s", request, arrival, got)
				}
			})
		}
	}
}
