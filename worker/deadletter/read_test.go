package deadletter

import (
	"errors"
	"iter"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/tableio"
)

func TestTheLettersOfARangeAreReadBackAsTheyWereWritten(t *testing.T) {
	t.Parallel()

	lake := storetest.Wrap(mem.New("lake"))
	box := New(Options{Connector: "c", Bucket: lake, Tables: tableio.NewTables(nil)})
	all := []connectors.DeadLetter{letter("other", 0, 2, connectors.StageApply)}
	for offset := range int64(5) {
		all = append(all, letter("t", 7, offset+1, connectors.StageTransform))
	}
	all[3].Record = &connectors.Record{Topic: "t", Partition: 7, Offset: 3, TimestampMs: -1}
	expect.NoError(t, errors.Join(box.Write(t.Context(), all[:4], nil), box.Write(t.Context(), all[4:], nil)))

	s := expect.Must(delta.Open(t.Context(), lake, Path)).Cached()
	got := map[int64]connectors.DeadLetter{}
	for l, err := range Read(t.Context(), s, "t", 2, 5) {
		expect.NoError(t, err)
		l.Reason = "because" // It is not read.
		got[l.Record.Offset] = l
	}
	expect.Equal(t, got, map[int64]connectors.DeadLetter{2: all[2], 3: all[3], 4: all[4]})

	var places []string
	expect.NoError(t, EachRecord(t.Context(), lake, 4, 5, func(connector string, r *connectors.Record) {
		places = append(places, connector, r.EventID(), string(r.Key))
	}))
	expect.Prints(t, places, "[c t-7-4 k]")

	for _, want := range []string{"", "read the dead letters of t"} {
		next, stop := iter.Pull2(Read(t.Context(), s, "t", 0, 9))
		_, err, _ := next()
		stop()
		expect.Error(t, err, want)
		lake.Fail(storetest.Any, "", objstore.ErrPermission)
	}
}
