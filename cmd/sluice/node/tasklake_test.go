package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/cmd/sluice/node/lakememory"
	"sluice.io/sluice/internal/lake/iceberg/publisher"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/middleware"
	"sluice.io/sluice/internal/lake/objstore/stores"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
)

// recordCommit commits to a new table, and returns what the node has noted of that.
func (n *testNode) recordCommit(lake objstore.Bucket, table string) (record string, err error) {
	err = lake.PutIfAbsent(n.tb.Context(), fmt.Sprintf("%s/_delta_log/%020d.json", table, 0), []byte("{}"))

	changes := n.lakes.journal.After(publisher.Cursor{}).Changes
	if slices.Contains(changes, publisher.Change{Lake: lake.URL(), Path: table}) {
		record = "changed"
	}

	for _, w := range n.writes.Writes() {
		if strings.HasSuffix(w.Table, "/"+table) {
			record += fmt.Sprint(" works=", w.Problem == "")
		}
	}
	return record, err
}

func TestWhatANodeNotesOfTheCommitsOfItsTasks(t *testing.T) {
	t.Parallel()

	disk := storetest.Wrap(expect.Must(stores.Open(t.Context(), t.TempDir())))
	open := func(context.Context, string) (objstore.Bucket, error) { return disk, nil }
	n := startNodeWith(t, Options{OpenLake: open}, broker.Start(t).Servers())
	lake := expect.Must(n.openTaskLake(t.Context(), disk.URL()))

	for table, c := range map[string]struct {
		answer error
		want   string
	}{
		"committed": {nil, "changed works=true"},
		"refused":   {objstore.ErrExists, "changed"},
		"unknown":   {objstore.ErrUnknownOutcome, "changed works=false"},
		"outage":    {errors.New("the store is down"), "changed works=false"},
	} {
		disk.Fail(storetest.Write, "", c.answer)
		record, err := n.recordCommit(lake, table)
		expect.ErrorIs(t, err, c.answer, table)
		expect.Equal(t, record, c.want, table)
		expect.Equal(t, len(disk.TakeRequests()), 1, table)
	}
}

func TestACommitToAnUnmountedLakeIsNeitherSentNorNoted(t *testing.T) {
	t.Parallel()

	h := newHosts(t, "n1")
	h.startWithErasure()
	n := h.startAll()
	h.flows(n)
	lake := expect.Must(n.openTaskLake(t.Context(), n.o.Settings.LakeURL))

	h.must(os.Rename(h.lake, h.lake+".volume"))
	record, err := n.recordCommit(lake, "new")
	expect.ErrorIs(t, err, lakememory.ErrMissing)
	expect.Equal(t, record, "")
	h.wantAbsent(h.lake + "/new")
}

func TestTheLayersOfANodeDoNotHideItsDisk(t *testing.T) {
	t.Parallel()

	n := startNodeWith(t, Options{Crash: func(string) {}}, broker.Start(t).Servers())
	for name, open := range map[string]func(context.Context, string) (objstore.Bucket, error){
		"tasks":    n.openTaskLake,
		"erasures": n.lakes.get,
	} {
		lake := expect.Must(open(t.Context(), t.TempDir()))
		_, isDisk := middleware.Find[middleware.Disk](lake)
		expect.Equal(t, []bool{isDisk, middleware.IsLocal(lake)}, []bool{true, true}, name)
	}
}
