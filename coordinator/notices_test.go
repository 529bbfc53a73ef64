package coordinator

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/expect"
)

// TestLifeOfNotices raises, dismisses and clears notices on one node, and reads them on another, also after all restarted.
func TestLifeOfNotices(t *testing.T) {
	t.Parallel()
	k := newCluster(t, 3, &broker{}, nil)
	k.startAll()
	k.voters(3)
	put := func(value string) uint64 {
		c, _, err := k.nodes[0].c.Put(t.Context(), "shop", map[string]string{"k": value})
		if err != nil {
			t.Fatal(err)
		}
		return c.Version
	}

	has := func(want string) {
		t.Helper()
		eventually(t, "the notices are "+want, func() bool {
			st, _ := k.nodes[2].c.Status("shop")
			var got []string
			for _, n := range st.Notices {
				got = append(got, fmt.Sprint(n.Kind, " ", n.Count, " ", n.Dismissed))
			}
			return strings.Join(got, ", ") == want
		})
	}

	first := put("1")
	b := k.nodes[0].c.Reporter("shop", first)
	lasting := notice.Notice{Key: notice.Key{Kind: "lasting", Table: "t"}, Text: "not UTF-8: \xff" + strings.Repeat("é", 1<<20)}
	event := notice.Notice{Key: notice.Key{Kind: "event", Table: "t"}, Count: 5, Reopens: true}
	setting := notice.Notice{Key: notice.Key{Kind: "setting", Table: "t"}, EndsWithConfig: true}
	b.Raise(lasting)
	b.Raise(lasting)
	b.Raise(event)
	b.Raise(setting)
	has("event 5 false, lasting 2 false, setting 1 false")

	for _, n := range k.nodes {
		n.kill()
	}
	for _, n := range k.nodes {
		n.start()
	}
	k.voters(3)
	has("event 5 false, lasting 2 false, setting 1 false")

	if err := k.nodes[1].c.Dismiss(t.Context(), "shop", []notice.Key{lasting.Key, event.Key}); err != nil {
		t.Fatal(err)
	}

	has("event 5 true, lasting 2 true, setting 1 false")
	second := put("2")
	b = k.nodes[0].c.Reporter("shop", first) // the last batch of the former configuration
	b.Raise(setting)
	b.Raise(lasting)
	b.Raise(event)
	has("event 5 false, lasting 3 true")
	b = k.nodes[2].c.Reporter("shop", second) // the task has moved
	b.Clear(lasting.Key)
	b.Clear(event.Key)
	b.Raise(lasting)
	has("lasting 1 false")
	lasting.Standing = true
	k.nodes[0].c.Reporter("shop", first).Raise(notice.Notice{Key: notice.Key{Kind: "outdated"}, Standing: true})
	b.Raise(lasting)
	b.Raise(event)
	has("event 5 false, lasting 1 false")
	notice.ClearIf(b, "event", func(notice.Key) bool { return true })
	has("lasting 1 false")

	st, _ := k.nodes[2].c.Status("shop")
	if h, _ := st.Health(); h < cluster.HealthAttention || st.Notices[0].FirstMs == 0 || len(st.Notices[0].Text) > 2*maxNoticeText {
		t.Errorf("health %s, first at %d, %d bytes of text", h, st.Notices[0].FirstMs, len(st.Notices[0].Text))
	}
}

func TestInformationExpires(t *testing.T) {
	t.Parallel()
	k := newCluster(t, 1, &broker{}, nil)
	k.startAll()
	k.voters(1)
	c := k.nodes[0].c
	shop, _, err := c.Put(t.Context(), "shop", map[string]string{"k": "v"})
	if err != nil {
		t.Fatal(err)
	}

	listed := func(want string) {
		t.Helper()
		eventually(t, "the open notices are "+want, func() bool {
			st, _ := c.Status("shop")
			var got []string
			for _, n := range st.Notices {
				if !n.Dismissed {
					got = append(got, fmt.Sprint(n.Kind, " ", n.NeedsAttention()))
				}
			}
			return strings.Join(got, ", ") == want
		})
	}

	b := c.Reporter("shop", shop.Version)
	harmless := notice.Notice{Key: notice.Key{Kind: "a"}, Standing: true, Information: true}
	b.Raise(harmless)
	b.Raise(notice.Notice{Kind: "b"})
	listed("a false, b true")
	c.expireNotices(t.Context(), time.Now().Add(notice.InformationLifetime/2))
	listed("a false, b true")
	c.expireNotices(t.Context(), time.Now().Add(notice.InformationLifetime))
	b.Raise(harmless)
	b.Raise(notice.Notice{Kind: "c"})
	listed("b true, c true")

	harmless.Information = false
	b.Raise(harmless)
	listed("a true, b true, c true")
}

func TestClearEndsTheUnsentNoticeOfAnEarlierConfiguration(t *testing.T) {
	t.Parallel()
	c := &Coordinator{m: newMachine("a", nil), log: slog.New(slog.DiscardHandler)}
	ended, stays := notice.Key{Kind: "ended"}, notice.Key{Kind: "stays"}
	c.Reporter("shop", 1).Raise(notice.Notice{Key: ended, Standing: true})
	c.Reporter("shop", 1).Raise(notice.Notice{Key: stays, Standing: true})
	c.Reporter("shop", 2).Clear(ended)
	if sent := c.takeNotices(); len(sent) != 1 || sent[0].GetNotice().GetKind() != stays.Kind {
		t.Errorf("the changes are %v", sent)
	}
}

func TestLateNoticeOfAnEarlierOwnerIsIgnored(t *testing.T) {
	t.Parallel()
	kafka := &broker{}
	kafka.set(cluster.Topic{Name: "orders", Partitions: 1})
	c := single(t, kafka).c
	shop, _, err := c.Put(t.Context(), "shop", map[string]string{"k": "v"})
	if err != nil {
		t.Fatal(err)
	}

	eventually(t, "the tasks are assigned", func() bool { return len(c.Assignments()) == 2 })
	all := c.Assignments()
	now := all[len(all)-1] // the table task
	earlier := c.Reporter("shop", shop.Version).(reporter).OfTask(now.Task.ID, now.Epoch-1)
	current := c.Reporter("shop", shop.Version).(reporter).OfTask(now.Task.ID, now.Epoch)
	standing := func(kind string) notice.Notice { return notice.Notice{Key: notice.Key{Kind: kind}, Standing: true} }

	earlier.Raise(standing("ended"))
	earlier.Raise(standing("found again"))
	earlier.Raise(notice.Notice{Kind: "single event"})
	current.Raise(standing("found again"))
	var kinds []string
	eventually(t, "the notices have arrived", func() bool {
		st, _ := c.Status("shop")
		kinds = nil
		for _, n := range st.Notices {
			kinds = append(kinds, n.Kind)
		}
		return slices.Contains(kinds, "found again") && slices.Contains(kinds, "single event")
	})

	if slices.Contains(kinds, "ended") {
		t.Errorf("the notices are %q", kinds)
	}
}

func TestLateChangesOfAFormerOwnerAreIgnored(t *testing.T) {
	t.Parallel()
	kafka := &broker{}
	kafka.set(cluster.Topic{Name: "orders", Partitions: 1})
	k := newCluster(t, 2, kafka, nil)
	k.startAll()
	shop, _, err := k.nodes[0].c.Put(t.Context(), "shop", map[string]string{"k": "v"})
	if err != nil {
		t.Fatal(err)
	}
	k.settled(2)

	var now cluster.Assignment
	eventually(t, "both nodes know the owner of the partition", func() bool {
		first, second := k.nodes[0].c.Assignments(), k.nodes[1].c.Assignments()
		if len(first) == 0 || len(second) == 0 {
			return false
		}
		now = first[0]
		return now.Task.ID.Kind == cluster.PartitionTask && second[0].Epoch == now.Epoch
	})

	owner, former := k.nodes[0].c, k.nodes[1].c
	if owner.opts.NodeID != now.Node {
		owner, former = former, owner
	}

	standing := func(kind string) notice.Notice { return notice.Notice{Kind: kind, Standing: true} }
	has := func(kind string) bool {
		_, there := reporter{c: former, connector: "shop"}.agreed(notice.Key{Kind: kind})
		return there
	}

	// An Appender keeps the reporter of the run that has started it, also after that run was restarted.
	appender := owner.Reporter("shop", shop.Version).(reporter).OfTask(now.Task.ID, now.Epoch-1)
	appender.Raise(standing("holds"))
	appender.Raise(notice.Notice{Kind: "harmless", Standing: true, Information: true})
	eventually(t, "the owner's notices have arrived", func() bool { return has("holds") && has("harmless") })

	late := former.Reporter("shop", shop.Version).(reporter).OfTask(now.Task.ID, now.Epoch-1)
	late.Clear(notice.Key{Kind: "holds"})
	late.Raise(standing("ended"))
	late.Raise(standing("harmless"))
	late.Raise(notice.Notice{Kind: "single event"})
	eventually(t, "the late changes have arrived", func() bool { return has("single event") })
	if !has("holds") || has("ended") {
		t.Errorf("the late clear has ended a notice: %t; the late notice stands: %t", !has("holds"), has("ended"))
	}
	if !has("harmless") {
		t.Error("a late warning has removed the owner's information of the same kind")
	}

	appender.Clear(notice.Key{Kind: "holds"})
	eventually(t, "the owner has cleared its notice", func() bool { return !has("holds") })
}

func TestOnlyAPartitionTaskOfTheSameTopicInheritsAReporter(t *testing.T) {
	simulate(t, 1, nil, func(t *testing.T, k simulated) {
		c := k.nodes[0].c
		partition := cluster.TaskID{Connector: "first", Kind: cluster.PartitionTask, Topic: "b"}
		table := cluster.TaskID{Connector: "first", Kind: cluster.TableTask, Table: "silver/b"}
		sibling := partition
		sibling.Group = 9

		for id, heir := range map[cluster.TaskID]cluster.TaskID{partition: partition, table: table, sibling: partition} {
			expect.Equal(t, reporter{c: c, run: taskRun{id, 1}}.heir(), taskRun{heir, k.nodes[0].tasks()[heir]})
		}

		for _, id := range []cluster.TaskID{
			{Connector: "first", Kind: cluster.PartitionTask, Topic: "other"},
			{Connector: "other", Kind: cluster.PartitionTask, Topic: "b"},
			{Connector: "first", Kind: cluster.TableTask, Table: "silver/other"},
		} {
			expect.Equal(t, reporter{c: c, run: taskRun{id, 1}}.heir(), taskRun{id, 1})
		}
	})
}

func TestATaskWaitsBrieflyForItsOwnNotices(t *testing.T) {
	own, other := taskRun{task: cluster.TaskID{Table: "own"}}, taskRun{task: cluster.TaskID{Table: "other"}}
	for name, test := range map[string]struct {
		sending, waiting noticeChange
		want             time.Duration
	}{
		"those of another task": {noticeChange{by: other}, noticeChange{clearedBy: other}, 0},
		"a raise is on its way": {noticeChange{by: own}, noticeChange{by: other}, time.Second},
		"a clear is waiting":    {noticeChange{by: other}, noticeChange{clearedBy: own}, time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := &Coordinator{timing: Timing{}.withDefaults()}
			c.outgoing.sending = map[noticeID]noticeChange{{version: 1}: {}, {version: 2}: test.sending}
			c.outgoing.changes = map[noticeID]noticeChange{{version: 1}: {}, {version: 2}: test.waiting}

			began := time.Now()
			c.awaitNoticesOf(t.Context(), map[cluster.TaskID]uint64{own.task: own.epoch})
			expect.Equal(t, time.Since(began), test.want, name)
		})
	}
}

func TestAReleaseWaitsForTheNoticesOfItsTask(t *testing.T) {
	simulate(t, 1, nil, func(t *testing.T, k simulated) {
		c := k.nodes[0].c
		a := c.Assignments()[0]

		// Nothing wakes the sender, so the change stays for a while.
		c.outgoing.mu.Lock()
		c.outgoing.set(noticeID{connector: "first"}, noticeChange{cleared: true, clearedBy: taskRun{a.Task.ID, a.Epoch}})
		c.outgoing.mu.Unlock()

		began := time.Now()
		expect.NoError(t, c.ReleaseAll(t.Context(), map[cluster.TaskID]uint64{a.Task.ID: a.Epoch}))
		if c.outgoing.hasChangesOf(map[cluster.TaskID]uint64{a.Task.ID: a.Epoch}) && time.Since(began) < c.timing.Lease {
			t.Error("the task was released before its change was sent")
		}
	})
}
