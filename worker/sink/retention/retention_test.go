package retention

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/vacuum"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	silvertable "sluice.io/sluice/worker/silver/table"
	"sluice.io/sluice/worker/task/idle"
)

const day = 24 * time.Hour

// scene is the table "t" and a task that tidies it. The tests run in simulated time.
type scene struct {
	*testing.T
	lake     *mem.Bucket
	table    *delta.Table
	notices  notice.List
	diskFull atomic.Bool
}

func simulate(t *testing.T, props map[string]string, test func(*scene)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s := &scene{T: t, lake: mem.New("x")}
		sc := schema.Schema{Fields: []schema.Field{{Name: "id", Type: schema.Of(schema.Long), Nullable: true}}}
		var err error
		s.table, err = delta.Create(t.Context(), s.lake, "t", delta.CreateOptions{Schema: sc, Configuration: props})
		s.must(err)
		test(s)
	})
}

func (s *scene) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *scene) options(v config.Versions) Options {
	return Options{
		Connector:   "c",
		Versions:    v,
		VacuumEvery: day,
		MinAge:      delta.MinVersionAge,
		Lake:        s.lake,
		Tables:      func() []string { return []string{"t"} },
		Commits:     func(string) int64 { return s.table.Cached().Version },
		DiskFull:    s.diskFull.Load,
		Turn:        make(chan struct{}, 1),
		Notices:     &s.notices,
		Log:         slog.New(slog.DiscardHandler),
	}
}

// start runs the task until stop is called.
func (s *scene) start(o Options) (stop func()) {
	polls, _ := new(idle.Scheduler).NewGroup(s.Context())
	Start(polls, o)
	return func() { s.must(polls.Close()) }
}

func (s *scene) runFor(d time.Duration, o Options) {
	defer s.start(o)()
	time.Sleep(d)
}

func (s *scene) snapshot() *delta.Snapshot {
	s.Helper()
	snapshot, err := s.table.Snapshot(s.Context())
	s.must(err)
	return snapshot
}

func (s *scene) put(name string) { s.must(s.lake.Put(s.Context(), "t/"+name, []byte("data"))) }

func (s *scene) exists(name string) bool {
	_, err := s.lake.Stat(s.Context(), "t/"+name)
	return err == nil
}

// churn replaces the only file of the table n times, with a pause after each commit.
func (s *scene) churn(n int, pause time.Duration) {
	s.Helper()
	for range n {
		synctest.Wait()
		base := s.snapshot()
		c := s.table.NewCommit(base)
		for f := range base.Files() {
			c.Remove(f)
		}

		name := fmt.Sprint("part-", base.Version+1)
		s.put(name)
		c.Append(delta.Add{Path: name, Size: 4, Written: &delta.Written{Size: 4, Rows: 1}, Stats: `{"numRecords":1}`})
		out := c.Do(s.Context())
		s.must(out.Err)
		if out.Version%100 == 0 {
			_, err := s.table.Checkpoint(s.Context(), out.Snapshot, delta.CheckpointOptions{Brief: true})
			s.must(err)
		}
		time.Sleep(pause)
	}
}

// versions returns the number of versions in the log, and checks that the oldest one has its files.
func (s *scene) versions() int64 {
	s.Helper()
	synctest.Wait()
	newest := s.snapshot()
	oldest, err := newest.OldestVersion(s.Context())
	s.must(err)
	at, err := s.table.SnapshotAt(s.Context(), oldest)
	s.must(err)

	for f := range at.Files() {
		if !s.exists(f.Path) {
			s.Errorf("%s of version %d was deleted", f.Path, oldest)
		}
	}

	return newest.Version - oldest + 1
}

func TestLimitAndBudgetHold(t *testing.T) {
	t.Parallel()
	simulate(t, nil, func(s *scene) {
		defer s.start(s.options(config.Versions{Max: 1000, MaxGiven: true}))()

		s.put("uncommitted")
		s.churn(1000, 3*time.Second)

		for range 8 {
			s.churn(230, 3*time.Second)
			n := s.versions()
			now, _, err := vacuum.Survey(s.Context(), s.snapshot(), time.Now())
			s.must(err)
			if n < 1000 || n > 1601 || now.Commits != n || now.Files > 2*n+25 {
				s.Fatalf("%d versions: %+v", n, now)
			}
		}

		stored, err := vacuum.ReadUsage(s.Context(), s.snapshot())
		if err != nil || stored.Commits < 1000 || stored.Commits > 1100 || stored.Bytes <= stored.LiveBytes {
			s.Errorf("the stored size is %+v, %v", stored, err)
		}
		if !s.exists("uncommitted") || len(s.notices.All()) > 0 {
			s.Errorf("the uncommitted file exists: %t; notices: %v", s.exists("uncommitted"), s.notices.All())
		}
	})
}

func TestVersionsStayWhileATableIsCopied(t *testing.T) {
	t.Parallel()
	simulate(t, map[string]string{silvertable.PropBronze: "false"}, func(s *scene) {
		_, err := admin.BeginRebuild(s.Context(), s.lake, "t", nil)
		s.must(err)
		defer s.start(s.options(config.Versions{Max: 10, MaxGiven: true}))()

		s.churn(120, time.Second)
		time.Sleep(time.Hour)
		if n := s.versions(); n <= s.snapshot().Version {
			s.Errorf("only %d versions are left during the copy", n)
		}

		s.must(admin.DiscardRebuild(s.Context(), s.lake, "t"))
		time.Sleep(time.Hour)
		if n := s.versions(); n > 100 {
			s.Errorf("%d versions are left after the copy", n)
		}
	})
}

func TestVersionLimitLeavesAnHourForAnUndo(t *testing.T) {
	t.Parallel()
	simulate(t, map[string]string{"owner": "ann"}, func(s *scene) {
		origin := &rebuildlog.Origin{RebuiltMs: time.Now().UnixMilli()}
		s.must(rebuildlog.Edit(s.Context(), s.table, func(p rebuildlog.Properties) { p.SetOrigin(origin) }))
		defer s.start(s.options(config.Versions{Max: 10, MaxGiven: true}))()

		s.churn(120, time.Second)
		time.Sleep(time.Hour)
		if n := s.versions(); n <= s.snapshot().Version {
			s.Errorf("only %d versions are left after an hour", n)
		}

		time.Sleep(time.Hour)
		if n := s.versions(); n > 100 {
			s.Errorf("%d versions are left after two hours", n)
		}
	})
}

func TestBurstExpiresWithoutFurtherCommits(t *testing.T) {
	t.Parallel()
	simulate(t, nil, func(s *scene) {
		defer s.start(s.options(config.Versions{Max: 10, MaxGiven: true}))()

		s.churn(320, time.Second)
		time.Sleep(20 * time.Minute)
		if n := s.versions(); n != 322 {
			s.Errorf("%d versions are left, although none is 30 minutes old", n)
		}
		time.Sleep(11 * time.Minute)
		if n := s.versions(); n != 22 {
			s.Errorf("%d versions are left, want those from the checkpoint 300 on", n)
		}
	})
}

func TestShortRetentionSparesASlowCompaction(t *testing.T) {
	t.Parallel()
	simulate(t, nil, func(s *scene) {
		o := s.options(config.Versions{Retention: time.Hour})
		s.put("uncommitted")
		stop := s.start(o)
		s.churn(5, time.Minute)
		time.Sleep(2 * time.Hour)
		stop()
		if n := s.versions(); n != 1 || s.exists("part-1") {
			s.Errorf("%d versions are left of an idle table", n)
		}

		time.Sleep(6 * day)
		s.runFor(time.Minute, o)
		if !s.exists("uncommitted") {
			s.Error("an uncommitted file was deleted after six days")
		}

		time.Sleep(2 * day)
		s.runFor(time.Minute, o)
		if s.exists("uncommitted") || s.versions() != 1 {
			s.Error("an uncommitted file is left after eight days")
		}
	})
}

// The vacuum goes by tombstones and by the age of files, which do not protect all versions that the log still has.
func TestVacuumKeepsTheFilesOfTheLog(t *testing.T) {
	t.Parallel()
	simulate(t, nil, func(s *scene) {
		s.churn(1, 8*day)
		s.churn(1, 62*time.Minute)
		s.runFor(time.Minute, s.options(config.Versions{Retention: time.Hour}))
		if s.versions(); !s.exists("part-1") {
			s.Error("a file that a commit in the log has removed was deleted")
		}
	})
}

func TestVacuumDeletesWhatIsLeftOfAKeyIndex(t *testing.T) {
	t.Parallel()
	simulate(t, nil, func(s *scene) {
		s.put(lakeformat.Index + "run-0")
		s.churn(1, 2*day)
		s.put(lakeformat.Index + "unfinished-0")
		s.runFor(30*time.Minute, s.options(config.Versions{}))
		if s.exists(lakeformat.Index+"run-0") || !s.exists(lakeformat.Index+"unfinished-0") {
			s.Error("an old object that no manifest lists is left, or a new one is not")
		}
	})
}

func TestNodeThatRestartsOftenCleansUp(t *testing.T) {
	t.Parallel()
	simulate(t, nil, func(s *scene) {
		o := s.options(config.Versions{})
		s.put("first")
		time.Sleep(6 * time.Hour)
		s.put("second")
		time.Sleep(7*day - time.Hour)
		s.runFor(3*time.Minute, o)
		time.Sleep(12 * time.Hour)
		s.runFor(3*time.Minute, o)
		if s.exists("first") || !s.exists("second") {
			s.Error("want one vacuum soon after the start, and no other within a day")
		}

		time.Sleep(12 * time.Hour)
		s.runFor(3*time.Minute, o)
		if s.exists("second") {
			s.Error("there was no vacuum after a day")
		}

		s.churn(150, time.Minute)
		s.runFor(5*time.Second, s.options(config.Versions{Max: 10, MaxGiven: true}))
		if n := s.versions(); n != 52 {
			s.Errorf("%d versions are left after a run of five seconds", n)
		}
	})
}

func TestSettingsBecomeProperties(t *testing.T) {
	t.Parallel()
	simulate(t, map[string]string{"owner": "me"}, func(s *scene) {
		want := func(props map[string]string) {
			s.Helper()
			if got := s.snapshot().Metadata.Configuration; !maps.Equal(got, props) {
				s.Errorf("properties %v, want %v", got, props)
			}
		}

		all := map[string]string{
			"owner":                              "me",
			"sluice.versions.connector":          "c",
			"sluice.versions.max":                "5",
			"sluice.versions.retention.ms":       "1000",
			"delta.deletedFileRetentionDuration": "interval 30 minutes",
			"delta.logRetentionDuration":         "interval 30 minutes",
		}

		intruder := s.options(config.Versions{Max: 5, MaxGiven: true})
		intruder.Foreign = func(*delta.Snapshot) bool { return true }
		s.runFor(5*time.Second, intruder)
		want(map[string]string{"owner": "me"})
		s.runFor(5*time.Second, s.options(config.Versions{Max: 5, MaxGiven: true, Retention: time.Second}))
		want(all)
		other := s.options(config.Versions{})
		other.Connector = "other"
		s.runFor(3*time.Minute, other)
		want(all)
		s.runFor(3*time.Minute, s.options(config.Versions{}))
		want(map[string]string{"owner": "me"})
	})
}

func TestNearlyFullDisk(t *testing.T) {
	t.Parallel()
	simulate(t, nil, func(s *scene) {
		s.churn(1250, 2*time.Second)
		s.runFor(time.Hour, s.options(config.Versions{}))
		s.diskFull.Store(true)
		never := s.options(config.Versions{})
		never.VacuumEvery = 0
		s.runFor(3*time.Minute, never)
		s.runFor(3*time.Minute, s.options(config.Versions{MaxGiven: true}))
		if n := s.versions(); n != 1252 || len(s.notices.All()) > 0 {
			s.Fatalf("%d versions are left without a limit; notices: %v", n, s.notices.All())
		}

		s.runFor(5*time.Second, s.options(config.Versions{}))
		if n := s.versions(); n != 1053 || len(s.notices.Keys(kindVersionsExpired)) != 1 {
			s.Fatalf("%d versions are left on a full disk; notices: %v", n, s.notices.All())
		}
		s.runFor(5*time.Second, s.options(config.Versions{Max: 1000, MaxGiven: true}))
		if all := s.notices.All(); len(all) > 0 {
			s.Errorf("notices with a limit: %v", all)
		}
	})
}

func TestLowerLimitFreesADiskThatIsFull(t *testing.T) {
	t.Parallel()
	simulate(t, nil, func(s *scene) {
		s.churn(250, 2*time.Second)
		time.Sleep(time.Hour)
		s.diskFull.Store(true)
		o := s.options(config.Versions{Max: 10, MaxGiven: true})
		o.Lake = storetest.Wrap(s.lake).Fail(storetest.PutIfAbsent, "", syscall.ENOSPC) // the disk is full
		s.runFor(5*time.Minute, o)
		if n := s.versions(); n != 51 {
			s.Errorf("%d versions are left, want the 51 from the last checkpoint on", n)
		}
	})
}

func TestNoticeOffersTheLimit(t *testing.T) {
	t.Parallel()
	simulate(t, nil, func(s *scene) {
		s.churn(1, time.Second)
		record := func(old int64) {
			u := vacuum.Usage{Format: 1, TableID: s.snapshot().Metadata.ID, Commits: 5000, LiveBytes: 100 << 20, OldBytes: old}
			s.must(vacuum.WriteUsage(s.Context(), s.table, u))
			s.runFor(3*time.Minute, s.options(config.Versions{}))
		}

		record(500 << 20)
		if all := s.notices.All(); len(all) > 0 {
			s.Fatalf("notices within the budget: %v", all)
		}

		record(700 << 20)
		all := s.notices.All()
		const fix = "sluice connector put c --patch versions.max=1000\n#"
		if len(all) != 1 || !strings.HasPrefix(all[0].Repair, fix) || !strings.Contains(all[0].Text, "700 MiB") {
			s.Fatalf("notices beyond the budget: %v", all)
		}

		s.runFor(5*time.Second, s.options(config.Versions{MaxGiven: true}))
		if all := s.notices.All(); len(all) > 0 {
			s.Errorf("notices after the user has chosen: %v", all)
		}
	})
}

// Even without retention, files that are written but not committed yet are not deleted, since a merge is about to commit them.
func TestVacuumSparesFilesInFlight(t *testing.T) {
	t.Parallel()
	simulate(t, map[string]string{delta.PropDeletedFileRetention: "interval 0 seconds"}, func(s *scene) {
		s.put("old")
		time.Sleep(time.Hour)
		s.put("new")
		s.runFor(3*time.Minute, s.options(config.Versions{}))
		if s.exists("old") || !s.exists("new") {
			s.Errorf("the old file exists: %t, the new one: %t", s.exists("old"), s.exists("new"))
		}
	})
}

func TestVacuumSparesTheCopiesOfAWidening(t *testing.T) {
	t.Parallel()
	simulate(t, map[string]string{delta.PropDeletedFileRetention: "interval 0 seconds"}, func(s *scene) {
		base := s.snapshot()
		id := base.Schema().Fields[0]
		id.Metadata = map[string]json.RawMessage{evolve.MetaWiden: json.RawMessage(`"{}"`)}
		meta := base.Metadata.Clone()
		meta.SchemaString = schema.Schema{Fields: []schema.Field{id}}.String()
		c := s.table.NewCommit(base)
		c.SetMetadata(meta)
		s.must(c.Do(s.Context()).Err)
		s.put("wide-old")
		time.Sleep(2 * day)
		s.put("wide-new")
		time.Sleep(6 * day)
		s.runFor(3*time.Minute, s.options(config.Versions{}))
		if s.exists("wide-old") || !s.exists("wide-new") {
			s.Errorf("the old copy exists: %t, the new one: %t", s.exists("wide-old"), s.exists("wide-new"))
		}
	})
}

func TestHowManyCommitsMakeAPassDue(t *testing.T) {
	t.Parallel()

	now := time.Now()
	for s, needed := range map[*schedule]int64{
		{at: now}:                             0,
		{afterCommit: now}:                    1,
		{afterCommit: now.Add(1), commits: 2}: 2,
		{}:                                    math.MaxInt64,
	} {
		for commits := range int64(3) {
			expect.Equal(t, s.due(now, commits), commits >= needed, s, commits)
		}
	}
}

func TestAMissingOrForeignTableGetsNoSettings(t *testing.T) {
	simulate(t, nil, func(s *scene) {
		for _, isForeign := range []bool{true, false} {
			o := s.options(config.Versions{MaxGiven: true, Max: 5})
			o.Foreign = func(*delta.Snapshot) bool { return isForeign }
			s.must(o.pass(s.Context(), &table{path: "missing"}, time.Now()))
			s.must(o.pass(s.Context(), &table{path: "t"}, time.Now()))
			expect.Equal(t, s.snapshot().Version == 0, isForeign)
		}
	})
}
