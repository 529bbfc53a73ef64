package writecheck

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/expect"
)

const firstCommit = "silver/t/_delta_log/00000000000000000000.json"

// narrowLake does not answer uploads of more than a few bytes, until it is repaired.
type narrowLake struct {
	objstore.Bucket
	repaired atomic.Bool
}

func (l *narrowLake) Put(ctx context.Context, key string, data []byte) error {
	if len(data) > 10 && !l.repaired.Load() {
		<-ctx.Done()
		return ctx.Err()
	}
	return l.Bucket.Put(ctx, key, data)
}

const lakeURL = "mem://lake?profile=reader"

func isUsed(url string) bool { return url == lakeURL }

func watch(lake objstore.Bucket) (*Monitor, objstore.Bucket) {
	m := New("n1")
	return m, m.Watch(lake, lakeURL)
}

func TestAFailureLastsUntilALikeWriteSucceeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lake := &narrowLake{Bucket: mem.New("lake")}
		m, watched := watch(lake)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()

		err := watched.Put(ctx, "silver/t/day=1/part.parquet", make([]byte, 100))
		if err == nil {
			t.Fatal("the upload did not hang")
		}

		m.Retest(t.Context(), isUsed)
		writes := m.Writes()
		if len(writes) != 1 || !strings.HasSuffix(writes[0].Table, "/silver/t") || !strings.Contains(writes[0].Problem, "no answer") {
			t.Fatalf("while large uploads hang: %+v", writes)
		}
		if !writes[0].Last.After(writes[0].First) {
			t.Errorf("the failed test is not reported: %+v", writes)
		}

		lake.repaired.Store(true)
		m.Retest(t.Context(), isUsed)
		if writes := m.Writes(); len(writes) > 0 {
			t.Errorf("after the repair: %+v", writes)
		}
		for object, err := range lake.List(t.Context(), "", "") {
			expect.NoError(t, err)
			t.Errorf("%s is left behind", object.Key)
		}
	})
}

func TestFailuresEndWhenTheURLOfTheLakeIsCorrected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, watched := watch(&narrowLake{Bucket: mem.New("lake")})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()

		err := watched.Put(ctx, "silver/t/part.parquet", make([]byte, 100))
		if err == nil || len(m.Writes()) != 1 {
			t.Fatalf("the upload has returned %v, and the writes are %+v", err, m.Writes())
		}

		m.Retest(t.Context(), func(url string) bool { return url == "mem://lake?profile=writer" })
		if writes := m.Writes(); len(writes) > 0 {
			t.Errorf("the node still reports %+v", writes)
		}
	})
}

func TestLostRacesAndCanceledWritesAreNoFailures(t *testing.T) {
	m, watched := watch(&narrowLake{Bucket: mem.New("lake")})
	canceled, cancel := context.WithCancel(t.Context())
	cancel()

	if err := watched.PutIfAbsent(t.Context(), firstCommit, nil); err != nil {
		t.Fatal(err)
	}
	if err := watched.PutIfAbsent(t.Context(), firstCommit, nil); !errors.Is(err, objstore.ErrExists) {
		t.Fatal(err)
	}
	if err := watched.Put(canceled, "silver/t/part.parquet", make([]byte, 100)); !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}

	if writes := m.Writes(); len(writes) != 1 || !strings.HasSuffix(writes[0].Table, "/silver/t") || writes[0].Problem != "" {
		t.Errorf("want only the commit: %+v", writes)
	}
}

func TestEachTableHasItsOwnSeriesOfWrites(t *testing.T) {
	// Each step takes a second. It writes an object, which fails after "!". "retest" lets all tests pass, except for tables after it.
	for steps, want := range map[string]string{
		"a/_delta_log/0.json b/_delta_log/0.json a/_delta_log/1.json": "a commits 0-2, b commits 1-1",
		"a/_delta_log/0.json b/_delta_log/0.json !a/day=1/f":          "a fails 2-2, b commits 1-1",
		"a/_delta_log/0.json !a/f !b/f a/_delta_log/1.json":           "a commits 3-3, b fails 2-2",
		"!a/_change_data/f a/f a/_delta_log/0.parquet !a/_sluice/f":   "a fails 0-3",
		"!_sluice/clusters/f":              "",
		"!a/_delta_log/0.json a/f.json":    "a fails 0-0",
		"!env=test/a/day=1/f":              "env=test/a fails 0-0",
		"!a/f !b/f !c/f retest":            "",
		"!a/f !b/f !c/f retest:b":          "b fails 1-3, c fails 2-2",
		"!a/f !b/f !c/f retest:a retest:a": "a fails 0-4",
	} {
		synctest.Test(t, func(t *testing.T) {
			if got := playWrites(t, strings.Fields(steps)); got != want {
				t.Errorf("%s: the writes are %q, want %q", steps, got, want)
			}
		})
	}
}

func playWrites(t *testing.T, steps []string) string {
	var denied string
	m, watched := watch(storetest.Wrap(mem.New("lake")).Before(storetest.Write, func(_ context.Context, r storetest.Request) error {
		if denied != "" && strings.HasPrefix(r.Key, denied) {
			return objstore.ErrPermission
		}
		return nil
	}))

	began := time.Now()
	for _, step := range steps {
		if strings.HasPrefix(step, "retest") {
			_, denied, _ = strings.Cut(step, ":")
			m.Retest(t.Context(), isUsed)
		} else {
			_, denied, _ = strings.Cut(step, "!")
			if err := watched.PutIfAbsent(t.Context(), cmp.Or(denied, step), nil); (err == nil) != (denied == "") {
				t.Fatalf("%s returns %v", step, err)
			}
		}

		time.Sleep(time.Second)
	}

	var series []string
	for _, w := range m.Writes() {
		verb := "commits"
		if w.Problem == objstore.ErrPermission.Error() {
			verb = "fails"
		}
		table := strings.TrimPrefix(w.Table, "mem://lake/")
		series = append(series, fmt.Sprintf("%s %s %v-%v", table, verb, w.First.Sub(began).Seconds(), w.Last.Sub(began).Seconds()))
	}

	slices.Sort(series)
	return strings.Join(series, ", ")
}

func TestARetestRepeatsTheLargestFailedWriteSeveralTimes(t *testing.T) {
	var sizes []int
	m, watched := watch(storetest.Wrap(mem.New("lake")).Before(storetest.Write, func(_ context.Context, r storetest.Request) error {
		if r.Key == "t/f" {
			return objstore.ErrPermission
		}
		sizes = append(sizes, len(r.Data))
		return nil
	}))

	for _, size := range []int{5, 90, 20} {
		if err := watched.Put(t.Context(), "t/f", make([]byte, size)); err == nil {
			t.Fatal("the write has succeeded")
		}
	}

	m.Retest(t.Context(), isUsed)
	if !slices.Equal(sizes, []int{90, 90, 90}) {
		t.Errorf("the tests have the sizes %v", sizes)
	}
}

func TestOneRetestForgetsAllTablesOfALakeThatIsNotUsed(t *testing.T) {
	lake := storetest.Wrap(mem.New("lake"))
	lake.Fail(storetest.Write, "", objstore.ErrPermission)
	m, watched := watch(lake)
	for _, key := range []string{"a/f", "b/f", "c/f"} {
		if err := watched.Put(t.Context(), key, nil); err == nil {
			t.Fatal("the write has succeeded")
		}
	}

	m.Retest(t.Context(), func(string) bool { return false })
	if writes := m.Writes(); len(writes) > 0 {
		t.Errorf("the node still reports %+v", writes)
	}
}

// fullLake accepts the start of a streamed upload, and fails once that has more than ten bytes.
type fullLake struct{ objstore.Bucket }

type fullUpload struct{ size int }

func (fullLake) Create(context.Context, string) (io.WriteCloser, error) { return &fullUpload{}, nil }

func (u *fullUpload) Write(p []byte) (int, error) {
	u.size += len(p)
	return len(p), nil
}

func (u *fullUpload) Close() error {
	if u.size > 10 {
		return fmt.Errorf("no room for %d bytes", u.size)
	}
	return nil
}

func TestAStreamedUploadIsRetestedWithAllItsBytesUpToALimit(t *testing.T) {
	for part, tested := range map[int]int{6: 12, maxTestSize/2 + 1: maxTestSize} {
		m, watched := watch(fullLake{mem.New("lake")})
		object := expect.Must(watched.Create(t.Context(), "t/f"))
		for range 2 {
			expect.Equal(t, expect.Must(object.Write(make([]byte, part))), part)
		}
		expect.Error(t, object.Close(), "no room")

		m.Retest(t.Context(), isUsed)
		expect.Equal(t, m.Writes()[0].Problem, fmt.Sprintf("no room for %d bytes", tested))
	}
}

func TestARetestUsesTheMethodOfTheWriteAndMayFindItsOwnObject(t *testing.T) {
	var last storetest.Request
	answer := objstore.ErrPermission
	m, watched := watch(storetest.Wrap(mem.New("lake")).Before(storetest.Write, func(_ context.Context, r storetest.Request) error {
		last = r
		return answer
	}))
	expect.Equal(t, watched.PutIfAbsent(t.Context(), firstCommit, nil), answer)

	answer = objstore.ErrExists
	m.Retest(t.Context(), isUsed)
	expect.Equal(t, last.Op, storetest.PutIfAbsent)
	expect.Equal(t, last.Key, "silver/t/_sluice/write-test-n1.json")
	expect.Equal(t, m.Writes(), nil)
}

func TestACommitDuringAFailingRetestEndsTheFailure(t *testing.T) {
	lake := storetest.Wrap(mem.New("lake")).Fail(storetest.Put, "", objstore.ErrPermission)
	m, watched := watch(lake)
	expect.Equal(t, watched.Put(t.Context(), "silver/t/f", nil), objstore.ErrPermission)

	m.Retest(t.Context(), func(string) bool { return watched.PutIfAbsent(t.Context(), firstCommit, nil) == nil })
	expect.Equal(t, len(m.Writes()), 1)
	expect.Equal(t, m.Writes()[0].Problem, "")
}

func TestAFailureUnderTheCorrectedURLIsNotForgotten(t *testing.T) {
	lake := storetest.Wrap(mem.New("lake")).Fail(storetest.Write, "", objstore.ErrPermission)
	m, corrected := watch(lake)
	former := m.Watch(lake, "mem://lake?profile=wrong")
	expect.Equal(t, former.Put(t.Context(), "t/f", []byte("large")), objstore.ErrPermission)
	expect.Equal(t, corrected.Put(t.Context(), "t/f", nil), objstore.ErrPermission)

	m.Retest(t.Context(), isUsed)
	expect.Equal(t, len(m.Writes()), 1)
}

func TestOldCommitsAndTooManyFailuresAreNotReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, watched := watch(storetest.Wrap(mem.New("lake")).Fail(storetest.Write, "denied", objstore.ErrPermission))
		for _, age := range []string{"old", "new"} {
			for i := range 10 {
				expect.NoError(t, watched.PutIfAbsent(t.Context(), fmt.Sprint(age, i, "/_delta_log/0.json"), nil))
			}
			time.Sleep(commitsExpireAfter)
		}

		expect.NoError(t, watched.Put(t.Context(), "copied/_delta_log/0.json", nil))
		expect.Equal(t, len(m.Writes()), 10)

		for i := range maxFailures + 1 {
			expect.Equal(t, watched.Put(t.Context(), fmt.Sprint("denied", i, "/f"), nil), objstore.ErrPermission)
		}
		expect.Equal(t, len(m.Writes()), 10+maxFailures)
	})
}
