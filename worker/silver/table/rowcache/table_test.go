package rowcache

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/sys/memshare"
	"sluice.io/sluice/internal/testkit/expect"
)

func simulate(t *testing.T, name string, test func(t *testing.T)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, test) })
}

func TestOnlyFilesThatAreOftenAskedForFewRowsAreCopied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, nil)
		tab := n.notesTable(5000, 3000)
		var all []int64
		for row := range int64(3000) {
			all = append(all, row)
		}

		ids := tab.allColumns()
		ids.Columns = []string{"id"}
		for range 10 {
			tab.read(t.Context(), "1", ids, all...)
			tab.read(ForSamples(t.Context()), "0", tab.allColumns(), 7)
		}

		for range 10 {
			tab.read(t.Context(), "0", tab.allColumns(), 7)
			time.Sleep(45 * time.Minute)
		}
		expect.Equal(t, n.Stats().Bytes, 0)

		expect.Equal(t, tab.warm("0"), true)
		expect.Equal(t, tab.read(t.Context(), "0", tab.allColumns(), 0, 1, 2, 90, 200, 2500, 4999), true)
		expect.Equal(t, tab.read(t.Context(), "0", tab.allColumns(), all[1000:]...), true)
		expect.Equal(t, tab.read(t.Context(), "0", ids, all...), false)
		expect.Equal(t, tab.isCopied("1"), false)
		expect.Equal(t, n.Stats().Hits, 1+7+2000)
		expect.Equal(t, len(expect.Must(os.ReadDir(n.options.Dir))), 0)
	})
}

func TestADamagedCopyIsReplaced(t *testing.T) {
	for name, damage := range map[string]func(f *diskFile) error{
		"truncated": func(f *diskFile) error { return f.Truncate(f.size - 1) },
		"a wrong byte": func(f *diskFile) error {
			_, err := f.WriteAt([]byte{'z'}, f.size-20)
			return err
		},
		"zeros": func(f *diskFile) error {
			_, err := f.WriteAt(make([]byte, f.size), 0)
			return err
		},
		"the offsets of other blocks": func(f *diskFile) error {
			offsets := make([]byte, 200*offsetBytes)
			_, _ = f.ReadAt(offsets, 0) // The test fails if this does.
			_, err := f.WriteAt(offsets, offsetBytes)
			return err
		},
	} {
		simulate(t, name, func(t *testing.T) {
			n := newNode(t, nil)
			tab := n.notesTable(2000)
			expect.Equal(t, tab.warm("0"), true)
			_, made := tab.find(tab.file("0"))
			expect.NoError(t, damage(made.file))

			expect.Equal(t, tab.read(t.Context(), "0", tab.allColumns(), 1999), false)
			expect.Equal(t, n.Stats().Bytes, 0)
			expect.Contains(t, n.log.String(), "its rows are read from the lake")
			expect.Equal(t, tab.warm("0"), true)
			expect.Equal(t, tab.read(t.Context(), "0", tab.allColumns(), 1999), true)
		})
	}
}

func TestAWidenedColumnGetsANewCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		columns := func(kind schema.Kind) schema.Schema {
			member := schema.Field{Name: "a", Type: schema.Of(kind), Nullable: true}
			return schema.Schema{Fields: []schema.Field{member}}
		}
		n := newNode(t, nil)
		tab := n.newTable(delta.CreateOptions{Schema: columns(schema.Integer), Features: []string{"typeWidening"}})
		tab.addFile("0", 100, func(_, row int) connectors.Value { return connectors.Int(schema.Integer, int64(-1-row)) })
		expect.Equal(t, tab.warm("0"), true)

		metadata := tab.snap.Metadata.Clone()
		metadata.SchemaString = columns(schema.Long).String()
		tab.commit(func(c *delta.Commit) { c.SetMetadata(metadata) })
		expect.Equal(t, tab.isCopied("0"), false)
		expect.Equal(t, tab.warm("0"), true)
		expect.Equal(t, n.log.String(), "")
	})
}

func TestWithoutRoomThereAreNoCopies(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(*Options)
		logged string
	}{
		{"a missing directory", func(o *Options) { o.Dir = filepath.Join(o.Dir, "missing") }, "no such file"},
		{"turned off", func(o *Options) { o.Limit = 0 }, ""},
		{"a low limit", func(o *Options) { o.Limit = 100_000 }, "row.cache.limit"},
		{"little memory", func(o *Options) { o.Memory = 1 << 20 }, "raise memory.limit"},
		{"large key indexes", func(o *Options) { o.IndexBytes = func() int64 { return diskBytes / 5 * 4 } }, "the size of the key indexes"},
	} {
		simulate(t, c.name, func(t *testing.T) {
			n := newNode(t, c.change)
			expect.Equal(t, n.notesTable(2000).warm("0"), false)
			expect.Equal(t, n.Stats().Bytes, 0)
			expect.Contains(t, n.log.String(), c.logged)
		})
	}
}

func TestAWideTableGetsCopiesWithTheChartsMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var wide schema.Schema
		for i := range 170 {
			wide.Fields = append(wide.Fields, schema.Field{Name: fmt.Sprint("c", i), Type: schema.Of(schema.Long), Nullable: true})
		}

		n := newNode(t, func(o *Options) { o.Memory = memshare.Cache.Of(1600 << 20) })
		tab := n.newTable(delta.CreateOptions{Schema: wide})
		tab.addFile("0", 2*pageRows, func(column, row int) connectors.Value { return connectors.Int(schema.Long, int64(row%(column+2))) })
		expect.Equal(t, tab.warm("0"), true)
	})
}

func TestExistingCopiesStayWhenTheSpaceIsUsedUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 3 << 20 // The files have about 600 kB each.
		n := newNode(t, func(o *Options) { o.Limit = limit })
		first, second := n.notesTable(3500), n.notesTable(3400)
		expect.Equal(t, first.warm("0"), true)
		expect.Equal(t, second.warm("0"), false)
		expect.Equal(t, first.isCopied("0"), true)
		expect.Equal(t, n.Stats().Bytes <= limit, true)

		time.Sleep(keepFor + time.Minute)
		expect.Equal(t, first.isCopied("0"), false)
		expect.Equal(t, second.warm("0"), true)
		expect.Equal(t, strings.Count(n.log.String(), "the row cache has no room"), 1)
	})
}

func TestCopiesGiveWayToOtherFilesWithinSeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, nil)
		tables := []*testTable{n.notesTable(3000), n.notesTable(2000), n.notesTable(4000)}
		for _, tab := range tables {
			expect.Equal(t, tab.warm("0"), true)
			time.Sleep(time.Second)
		}

		copied := func() []bool {
			time.Sleep(3 * time.Second)
			return []bool{tables[0].isCopied("0"), tables[1].isCopied("0"), tables[2].isCopied("0")}
		}

		n.otherBytes.Add(n.freeBytes() - diskBytes/5)
		expect.Equal(t, copied(), []bool{true, true, true})
		n.indexBytes.Store(1)
		expect.Equal(t, copied(), []bool{false, true, true})
		expect.Equal(t, tables[0].warm("0"), false)

		n.otherBytes.Add(n.freeBytes() - diskBytes/10)
		expect.Equal(t, copied(), []bool{false, false, false})
		expect.Equal(t, n.Stats().Bytes, 0)
	})
}

func TestCopiesGiveWayAtOnceWhenTheyAreAsked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, nil)
		expect.Equal(t, n.notesTable(3000).warm("0"), true)
		n.GiveWay()
		expect.Equal(t, n.Stats().Bytes > 0, true)

		n.otherBytes.Add(n.freeBytes())
		n.GiveWay()
		expect.Equal(t, n.Stats().Bytes, 0)
	})
}

func TestATableWarmsUpAsUsualAfterALongLackOfRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, nil)
		tab := n.notesTable(2000)
		n.otherBytes.Store(diskBytes)
		for range 10 {
			expect.Equal(t, tab.warm("0"), false)
		}

		n.otherBytes.Store(0)
		expect.Equal(t, tab.warm("0"), true)
	})
}

func TestACopyThatRunsOutOfRoomMidwayLeavesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, nil)
		tab := n.notesTable(5000)
		n.options.IndexBytes = func() int64 { // The indexes grow once the copy has begun to follow its download.
			if n.Stats().Bytes > tab.file("0").Size+writeBytes {
				return diskBytes
			}
			return 0
		}

		expect.Equal(t, tab.warm("0"), false)
		expect.Equal(t, n.Stats().Bytes, 0)
		expect.Contains(t, n.log.String(), "the row cache has no room")
	})
}

func TestACopyEndsWithinAMinuteAfterItsFileHasLeftAnIdleTable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, nil)
		tab := n.notesTable(2000, 3000)
		expect.Equal(t, tab.warm("1"), true)
		remaining := n.Stats().Bytes
		expect.Equal(t, tab.warm("0"), true)

		other := expect.Must(delta.Open(t.Context(), tab.lake, "t"))
		commit := other.NewCommit(other.Cached())
		commit.Remove(tab.file("0"))
		expect.NoError(t, commit.Do(t.Context()).Err)

		time.Sleep(time.Minute - time.Second)
		expect.Equal(t, n.Stats().Bytes, remaining)
		expect.Equal(t, tab.isCopied("1"), true)
	})
}

// failUntil makes all requests to the lake fail until a time, and returns the number of those that have failed.
func (tab *testTable) failUntil(end time.Time) *atomic.Int64 {
	var failures atomic.Int64
	tab.lake.Around(storetest.Any, func(_ context.Context, _ storetest.Request, do func() error) error {
		if time.Now().After(end) {
			return do()
		}
		failures.Add(1)
		return errors.New("503 Slow Down")
	})
	return &failures
}

func TestCopiesSurviveAFailedReadOfTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tab := newNode(t, nil).notesTable(2000)
		expect.Equal(t, tab.warm("0"), true)

		failures := tab.failUntil(time.Now().Add(2*checkEvery + time.Second))
		time.Sleep(5 * time.Minute)
		expect.Equal(t, failures.Load() > 0, true)
		expect.Equal(t, tab.isCopied("0"), true)
	})
}

func TestCopiesEndWithinAMinuteWhileTheLogCannotBeRead(t *testing.T) {
	for start := time.Duration(0); start <= 3*checkEvery; start += checkEvery / 2 {
		simulate(t, start.String(), func(t *testing.T) {
			n := newNode(t, nil)
			tab := n.notesTable(2000)
			expect.Equal(t, tab.warm("0"), true)
			time.Sleep(start)
			synctest.Wait()

			failures := tab.failUntil(time.Now().Add(time.Hour))
			time.Sleep(time.Minute - time.Second)
			expect.Equal(t, n.Stats().Bytes, 0)
			expect.Equal(t, failures.Load() < 20, true, failures.Load())
		})
	}
}

func TestCloseDeletesFinishedAndUnfinishedCopies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, nil)
		tab, other := n.notesTable(2000, 50_000), n.notesTable(1000)
		expect.Equal(t, other.warm("0"), true)
		others := n.Stats().Bytes
		expect.Equal(t, tab.warm("0"), true)
		finished := n.Stats().Bytes

		tab.lake.isStalled.Store(true)
		n.mu.Lock()
		tab.makeDue(tab.entryOf(tab.snap, tab.file("1")), tab.snap)
		n.mu.Unlock()
		synctest.Wait()
		expect.Equal(t, n.Stats().Bytes, finished+tab.file("1").Size)

		tab.Close()
		expect.Equal(t, n.Stats().Bytes, others)
		tab.lake.isStalled.Store(false)
		expect.Equal(t, tab.warm("0"), false)
		expect.Equal(t, other.isCopied("0"), true)
		expect.Equal(t, n.log.String(), "")
	})
}

func TestACompactionPassesBusyCopiesOn(t *testing.T) {
	for idle, isPassedOn := range map[time.Duration]bool{time.Second: true, 10 * time.Minute: false} {
		simulate(t, idle.String(), func(t *testing.T) {
			n := newNode(t, nil)
			tab := n.notesTable(3000, 100)
			expect.Equal(t, tab.warm("0"), true)
			time.Sleep(idle)

			tab.addNotes("joined", 3100)
			tab.commit(func(c *delta.Commit) {
				c.Remove(tab.file("0"))
				c.Remove(tab.file("1"))
			})
			tab.NoteCompaction(tab.snap, []string{"joined"})
			synctest.Wait()
			expect.Equal(t, tab.isCopied("joined"), isPassedOn)
			expect.Equal(t, n.Stats().Bytes > 0, isPassedOn)
		})
	}
}
