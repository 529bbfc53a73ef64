package activitylog

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/activity"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/expect"
)

const tables = 80

// rig is a cluster of two nodes with the connector shop. Each of its tables has two partition tasks.
type rig struct {
	t      *testing.T
	lake   *storetest.Bucket
	n1, n2 *Log
	tasks  []cluster.Task

	mu         sync.Mutex
	leader     string
	connectors []cluster.Connector
	status     cluster.ConnectorStatus
}

type member struct {
	*rig
	id string
}

func (m member) LeaderInfo() (info cluster.LeaderInfo) {
	m.locked(func() { info.Self = m.leader == m.id })
	return info
}

func (m member) Connectors() (all []cluster.Connector) {
	m.locked(func() { all = m.connectors })
	return all
}

func (m member) Status(string) (status cluster.ConnectorStatus, _ error) {
	m.locked(func() { status = m.status })
	status.Tasks = slices.Clone(status.Tasks)
	return status, nil
}

func (m member) HoldsLease() bool                     { return true }
func (m member) Tasks(string) ([]cluster.Task, error) { return m.tasks, nil }

func (r *rig) locked(f func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f()
}

func (r *rig) newLog(id string) *Log {
	return &Log{
		Cluster:  member{r, id},
		Lake:     func(context.Context) (objstore.Bucket, error) { return r.lake, nil },
		MayBegin: func(context.Context, objstore.Bucket) error { return nil },
		Logger:   slog.New(slog.DiscardHandler),
	}
}

// inRig runs a test in simulated time. The nodes only save on request until start is called.
func inRig(t *testing.T, test func(*testing.T, *rig)) {
	synctest.Test(t, func(t *testing.T) {
		r := &rig{t: t, lake: storetest.Wrap(mem.New("lake")), leader: "n1"}
		r.connectors = []cluster.Connector{{Name: "shop", Target: cluster.TargetRunning}}
		r.status.State = cluster.Running
		for i := range int32(2 * tables) {
			id := cluster.TaskID{Kind: cluster.PartitionTask, Topic: fmt.Sprint("t", i/2), Group: i % 2}
			r.tasks = append(r.tasks, cluster.Task{ID: id, Partitions: []int32{id.Group}})
		}

		for i := range tables {
			id := cluster.TaskID{Kind: cluster.TableTask, Table: fmt.Sprint("silver/t", i)}
			r.tasks = append(r.tasks, cluster.Task{ID: id, Topics: []string{fmt.Sprint("t", i)}})
		}

		r.n1 = r.newLog("n1")
		r.n2 = r.newLog("n2")
		test(t, r)
	})
}

// start runs both nodes, and returns between two of their polls.
func (r *rig) start() (stop func()) {
	ctx, cancel := context.WithCancel(r.t.Context())
	var running sync.WaitGroup
	running.Go(func() { expect.Nil(r.t, r.n1.Run(ctx)) })
	running.Go(func() { expect.Nil(r.t, r.n2.Run(ctx)) })
	time.Sleep(10*pollInterval - time.Millisecond)

	return func() {
		cancel()
		running.Wait()
	}
}

// hold sets the state of the first tasks, and lets some time pass.
func (r *rig) hold(d time.Duration, tasks int, state cluster.State, trace string) {
	var all []cluster.TaskStatus
	for _, task := range r.tasks[:tasks] {
		all = append(all, cluster.TaskStatus{ID: task.ID, Node: "n2", State: state, Trace: trace})
	}
	r.locked(func() { r.status.Tasks = all })
	time.Sleep(d)
}

func (r *rig) well(d time.Duration) { r.hold(d, 0, "", "") }

func (r *rig) notices(d time.Duration, all ...notice.Notice) {
	r.locked(func() { r.status.Notices = all })
	time.Sleep(d)
}

func (r *rig) texts() (texts []string) {
	expect.NoError(r.t, r.n1.save(r.t.Context(), "shop"))
	for _, e := range expect.Must(r.n2.List(r.t.Context(), "shop")) {
		texts = append(texts, strings.TrimSpace(e.By+" "+e.Text))
		for _, c := range e.Changes {
			texts = append(texts, c.Text)
		}
	}
	return texts
}

func (r *rig) want(texts ...string) {
	r.t.Helper()
	expect.Equal(r.t, r.texts(), texts)
}

func (r *rig) stored() (objects []string) {
	for info, err := range r.lake.List(r.t.Context(), "", "") {
		expect.NoError(r.t, err)
		objects = append(objects, string(expect.Must(r.lake.Get(r.t.Context(), info.Key))))
	}
	return objects
}

func TestAnOrdinaryStartLeavesNoLineAndQuietCostsNoRequest(t *testing.T) {
	inRig(t, func(t *testing.T, r *rig) {
		defer r.start()()
		r.lake.TakeRequests()
		r.hold(usualWait/2, 3*tables, cluster.Unassigned, "")
		r.hold(time.Minute, 3*tables, cluster.Running, cluster.TraceNoInput+"t")
		r.well(time.Hour)
		expect.Equal(t, len(r.lake.TakeRequests()), 1) // That is the search for the lists of deleted connectors.
		r.want()
	})
}

func TestTheTraceOfAConnectorOnlyCountsIfItHasFailed(t *testing.T) {
	inRig(t, func(t *testing.T, r *rig) {
		defer r.start()()
		r.locked(func() { r.status.Trace = "its input may be stale or wrong" })
		r.well(time.Minute)
		r.want()

		r.locked(func() { r.status.State = cluster.Failed })
		r.well(time.Minute)
		expect.Contains(t, strings.Join(r.texts(), " "), "The connector failed")
	})
}

func TestAnOutageAppearsOnceItIsOver(t *testing.T) {
	inRig(t, func(t *testing.T, r *rig) {
		defer r.start()()
		began := time.Now()
		r.lake.Fail(^storetest.Op(0), "", errors.New("down"))
		r.hold(10*time.Second, 7, cluster.Running, "waiting to retry: key 4711")
		r.hold(290*time.Second, 3*tables, cluster.Running, cluster.TraceStalled)
		_, err := r.n1.List(t.Context(), "shop")
		expect.Error(t, err, "down")

		for name, l := range map[string]*Log{"n1": r.n1, "n2": r.n2} {
			l.Record(t.Context(), "shop", activity.Event{Kind: activity.Outage, Text: "{nodes} lost it", Names: []string{name}, Time: began})
		}
		r.lake.Unhook()
		r.well(time.Minute)

		expect.Equal(t, len(r.stored()), 1)
		r.want("80 tables stalled or fell behind, and the last of them recovered after 5m0s.", "n1 and n2 lost it for 5m0s.")
	})
}

func TestAFlappingTaskIsOneLineAndIsSavedSlowly(t *testing.T) {
	inRig(t, func(t *testing.T, r *rig) {
		defer r.start()()
		for range 200 {
			r.hold(3*time.Second, 2, cluster.Failed, "cannot store 4711")
			r.well(15 * time.Second)
		}

		r.want("silver/t0 failed, and recovered after 10m0s in total. This happened 200 times within 59m45s. " +
			"Cause: an error that is in the log of n2.")
		if writes := r.lake.Count(storetest.Write); writes > burstSaves+int(time.Hour/slowInterval)+2 {
			t.Errorf("%d writes", writes)
		}
	})
}

func TestANewLeaderContinuesTheOpenNotices(t *testing.T) {
	inRig(t, func(t *testing.T, r *rig) {
		defer r.start()()
		opened := fmt.Sprintf("The notice %q (dead-letters) opened for ", notice.Title("dead-letters"))
		raise := func(table string) notice.Notice {
			return notice.Notice{Kind: "dead-letters", Table: table, FirstMs: time.Now().UnixMilli(), Count: 1}
		}

		first, second := raise("t1"), raise("t2")
		r.notices(time.Hour, first, second)
		r.locked(func() { r.leader = "" })
		third := raise("t3")
		r.notices(time.Minute, first, third)
		r.locked(func() { r.leader = "n2" })
		time.Sleep(time.Minute)
		r.want(opened+"t3. It has not ended.", opened+"t1 and t2. It has not ended for 1 of them.")

		first.Dismissed = true
		third.Count++
		r.notices(time.Minute, first, third)
		r.want("More records of t3 became dead letters.", opened+"t3. It has not ended.", opened+"t1 and t2, and closed after 1h2m0s.")
	})
}

func TestAFormerLeaderAddsOnlyWhatHasEnded(t *testing.T) {
	inRig(t, func(t *testing.T, r *rig) {
		defer r.start()()
		r.lake.Fail(storetest.Write, "", errors.New("down"))
		r.hold(time.Minute, 3, cluster.Running, cluster.TraceStalled)
		r.well(time.Minute)
		r.hold(time.Minute, 1, cluster.Failed, "")
		r.locked(func() { r.leader = "n2" })
		r.well(time.Minute)
		r.lake.Unhook()
		r.want("silver/t0 and silver/t1 stalled or fell behind, and the last of them recovered after 1m0s.")
	})
}

func TestANewLeaderDoesNotTakeAWaitForARecovery(t *testing.T) {
	inRig(t, func(t *testing.T, r *rig) {
		defer r.start()()
		r.hold(time.Minute, 1, cluster.Running, "waiting to retry")
		r.locked(func() { r.leader = "n2" })
		r.hold(usualWait/2, 5, cluster.Running, "waiting to retry")
		r.want("silver/t0 stalled or fell behind. It has not ended.")
	})
}

func TestTheListOfADeletedConnectorIsClosedAndExpires(t *testing.T) {
	inRig(t, func(t *testing.T, r *rig) {
		stop := r.start()
		r.hold(time.Minute, 1, cluster.Failed, cluster.TraceRetried)
		r.locked(func() { r.connectors = []cluster.Connector{{Name: "shop2"}} })
		r.well(time.Minute)
		r.n2.Record(t.Context(), "shop2", activity.New(activity.Moved, "The last words"))
		stop()

		time.Sleep(retention - time.Hour)
		expect.NoError(t, r.n1.deleteOutdated(t.Context()))
		r.want("silver/t0 failed for 1m0s, until the connector was paused, stopped or deleted. Cause: access was denied.")

		time.Sleep(2 * time.Hour)
		r.want()
		expect.NoError(t, r.n1.deleteOutdated(t.Context()))
		expect.Equal(t, len(r.stored()), 1)
		expect.Contains(t, r.stored()[0], "The last words")
	})
}

func TestABatchIsStoredOnceDespiteRacesAndLostAnswers(t *testing.T) {
	for rivals := range 3 {
		inRig(t, func(t *testing.T, r *rig) {
			r.n1.Record(t.Context(), "shop", activity.New(activity.Changed, "Slow"))
			r.lake.Around(storetest.Write, func(ctx context.Context, _ storetest.Request, do func() error) error {
				r.lake.Unhook()
				if rivals == 0 {
					return errors.Join(do(), objstore.ErrUnknownOutcome)
				}

				for range rivals { // The second one frees the number again.
					time.Sleep(time.Second)
					r.n2.Record(ctx, "shop", activity.New(activity.Changed, "Fast"))
					expect.NoError(t, r.n2.save(ctx, "shop"))
				}
				return do()
			})

			expect.Equal(t, r.n1.save(t.Context(), "shop") == nil, rivals > 0)
			r.want(append(slices.Repeat([]string{"Fast."}, rivals), "Slow.")...)
			expect.Equal(t, len(r.stored()), 1)
		})
	}
}

func TestManyEventsOnlyPushOutTheirOwnKind(t *testing.T) {
	inRig(t, func(t *testing.T, r *rig) {
		moved := activity.New(activity.Moved, "{tables} moved")
		for _, task := range r.tasks {
			moved.Tasks = append(moved.Tasks, task.ID)
		}
		r.n1.Record(t.Context(), "shop", moved)

		for i := range 3 * kindWaiting {
			time.Sleep(time.Minute)
			r.n1.Record(t.Context(), "shop", activity.New(activity.Columns, fmt.Sprint(i, strings.Repeat("x", 2*maxText))))
		}
		expect.Equal(t, len(r.n1.queues["shop"].waiting.events), kindWaiting+1)
		expect.NoError(t, r.n1.save(t.Context(), "shop"))

		for i := range kindWaiting {
			r.n1.Record(t.Context(), "shop", activity.New(activity.Columns, fmt.Sprint(i, strings.Repeat("y", maxText))))
		}
		texts := r.texts()
		expect.Equal(t, texts[len(texts)-1], "80 tables moved.")
		expect.Equal(t, len(r.stored()[0]) < kindBytes+2000, true)
	})
}

func TestRequestsKeepTheirOrder(t *testing.T) {
	inRig(t, func(t *testing.T, r *rig) {
		for i, request := range []string{"ann paused", "ann resumed", "ann paused", "bob stopped"} {
			by, text, _ := strings.Cut(request, " ")
			[]*Log{r.n1, r.n2}[i%2].Record(activity.WithCaller(t.Context(), by), "shop", activity.New(activity.Target, text))
			time.Sleep(time.Second)
		}

		expect.NoError(t, r.n1.save(t.Context(), "shop"))
		r.want("bob stopped.", "ann paused.", "ann resumed.", "ann paused.")

		for range 3 {
			r.n1.Record(activity.WithCaller(t.Context(), "cron"), "shop", activity.New(activity.Restarted, "restarted"))
			time.Sleep(time.Second)
		}
		expect.Equal(t, r.texts()[0], "cron restarted. This happened 3 times within 2s.")
	})
}

func TestAlternatingEventsShareLinesOnlyOnceTheyAreFrequent(t *testing.T) {
	inRig(t, func(t *testing.T, r *rig) {
		for range 100 {
			for _, text := range []string{"{nodes} left", "{nodes} came"} {
				r.n1.Record(t.Context(), "shop", activity.New(activity.Moved, text, "n3"))
				expect.NoError(t, r.n1.save(t.Context(), "shop"))
				time.Sleep(time.Minute)
			}
		}

		const often = " This happened 98 times within 3h14m0s."
		r.want("n3 came."+often, "n3 left."+often, "n3 came.", "n3 left.", "n3 came.", "n3 left.")
	})
}

func TestChangesContainNeitherSecretsNorExpressions(t *testing.T) {
	inRig(t, func(t *testing.T, r *rig) {
		many := strings.Repeat("topic,", maxText)
		before := map[string]string{"silver.filter": "mail <> 'hush'", "tasks.max": "1", "topics": many + "a"}
		after := map[string]string{
			"connector.class":                      "LakehouseSink",
			"datbase.pasword":                      "hush",
			"value.converter.basic.auth.user.info": "me:hush",
			"silver.columns.mask.salt":             "${env:TOKEN}",
			"lake.url":                             "https://me:hush@lake.invalid",
			"events.model":                         "hush",
			"gold.query":                           "hush",
			"topic.override.models.silver.keys":    "id",
			"topics":                               many + "b",
			"transforms.a.static.value":            "hush",
		}

		r.n1.RecordChange(t.Context(), cluster.Connector{Name: "shop", Config: before}, cluster.Connector{Name: "shop", Config: after})
		const unrecorded = " was changed (its values are not recorded)"
		r.want("The configuration was changed.",
			`connector.class was set to "LakehouseSink"`,
			"datbase.pasword"+unrecorded, "events.model"+unrecorded, "gold.query"+unrecorded,
			`lake.url was set to "https://[hidden]@lake.invalid"`,
			`silver.columns.mask.salt was set to "${env:TOKEN}"`,
			"silver.filter"+unrecorded,
			`tasks.max was removed (it was "1")`,
			`topic.override.models.silver.keys was set to "id"`,
			`topics was changed from "a,…" to "b,…"`,
			"transforms.a.static.value"+unrecorded,
			`value.converter.basic.auth.user.info was set to "[hidden]"`)
		expect.Equal(t, strings.Contains(r.stored()[0], "hush"), false)
	})
}

// golden is a list of release 0.11. It must never change.
const golden = `{"version":1,"batches":["A"],"lines":[{"kind":"changed","text":"Changed","changes":[{"property":"p","old":"1","new":"2"}],
"time":"1999-12-31T01:00:00Z","by":"ann","until":"1999-12-31T01:00:00Z","count":1},
{"kind":"failed","level":"error","text":"{tables} failed","names":["a","b","c","d"],"time":"1999-12-31T02:00:00Z",
"until":"1999-12-31T02:03:00Z","count":2,"gaps":60000000000,"more_names":5,"condition":true,"causes":["x"],"halted":true},
{"kind":"notice","text":"k","names":[""],"time":"1999-12-31T03:00:00Z",
"until":"1999-12-31T03:00:00Z","count":1,"condition":true,"joined":"1999-12-31T03:00:00Z","open":[""]}]}`

func TestAStoredListOpensAndADamagedOneIsReplaced(t *testing.T) {
	inRig(t, func(t *testing.T, r *rig) {
		const key = "_sluice/activity/shop/000000000007.json"
		expect.NoError(t, r.lake.Put(t.Context(), key, []byte(golden)))
		expect.Equal(t, string(encode(expect.Must(load(t.Context(), r.lake, "shop")))), strings.ReplaceAll(golden, "\n", ""))
		r.want(`The notice "k" (k) opened for the connector. It has not ended.`,
			"9 tables failed for 2m0s in total, until the connector was paused, stopped or deleted. This happened 2 times within 3m0s. Cause: x.",
			"ann Changed.", `p was changed from "1" to "2"`)

		expect.NoError(t, r.lake.Put(t.Context(), key, []byte(golden[:100])))
		r.n1.Record(t.Context(), "shop", activity.New(activity.Moved, "New"))
		r.want("New.")
	})
}
