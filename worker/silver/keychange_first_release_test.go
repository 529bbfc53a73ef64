package silver_test

import (
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/replay"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// If the second half of a key change arrives first, the first release keeps it pending under the old key, with its own stamp and no row.
// The old key's insert and delete arrive later with lower stamps, and must still supply the omitted value.
func TestSecondHalfOfTheFirstRelease(t *testing.T) {
	t.Parallel()
	x, w := newBench(t, nil), newWire(t)
	x.merge(w.pg("c", 5, 5, 9, `{"id":9,"big":"other"}`)...)
	first := all(w.pg("c", 10, 10, 1, `{"id":1,"big":"large"}`), w.pg("d", 20, 20, 1, "", "__debezium.newkey", `{"id":2}`))
	second := w.pg("c", 20, 20, 2, `{"id":2,"big":`+omittedValue+`}`, "__debezium.oldkey", `{"id":1}`)
	x.merge(second...)

	e := fold.Event{Stamp: fold.StampOf(&second[0], fold.FirstEpoch, 1)}
	from, to := simHash(keyRow(1)), simHash(keyRow(2))
	x.m.State.Pending.Set(from, []mergestate.Event{
		{Kind: mergestate.Left, Op: connectors.Delete, Stamp: e.Stamp, To: to, Change: e.Origin(from), Born: replay.UnknownOrigin}})
	x.merge(first...)
	x.want(`{"big":"large","id":2}`, `{"big":"other","id":9}`)
}

// The first release does not see pending events in segments, and may change their row without writing a state. They are outdated then.
func TestSharedKeyChangedByTheFirstRelease(t *testing.T) {
	t.Parallel()
	x, w := newBench(t, nil), newWire(t)
	x.merge(w.pg("c", 10, 10, 1, `{"id":1,"big":"first"}`)...)
	x.merge(w.pg("c", 20, 20, 1, `{"id":1,"big":"second"}`)...)
	pending := x.m.State.Pending
	x.m.State.Pending = mergestate.Pending{}
	x.merge(w.pg("u", 30, 30, 1, `{"id":1,"big":"third"}`)...)
	x.m.State.Pending = pending
	x.merge(w.pg("u", 40, 40, 1, `{"id":1,"big":`+omittedValue+`}`)...)
	x.want(`{"big":"third","id":1}`)
}
