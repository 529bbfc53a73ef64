package simulation

import (
	"fmt"
	"slices"

	"sluice.io/sluice/worker/gold"
)

// mixesPartitions reports whether a version of a silver table may have some rows of a later transaction than others. That is so if the
// events come through Kafka and the sink has no states, because the owners of a topic's partitions commit independently.
func (w *world) mixesPartitions() bool { return w.variablePath && w.broker != nil }

// reachedByAllRows returns the newest transaction that each row of a table has reached. It returns an error if no transaction has left
// one of the rows as it is, which also happens during a copy and in the middle of a transaction.
func (w *world) reachedByAllRows(c *content, k kind) (*transaction, error) {
	all := w.db.all()
	reached := all[len(all)-1]
	for _, r := range slices.Concat(c.rows, reached.tables[k].rows) {
		x, err := w.lastWithRow(c, k, r["id"])
		if err != nil {
			return nil, fmt.Errorf("version %d of %s, row %s: %w", c.Version, w.path(k), r["id"], err)
		}
		if x.commit < reached.commit {
			reached = x
		}
	}

	return reached, nil
}

// lastWithRow returns the newest transaction after which the rows with an ID were as in a silver table, which may have none.
func (w *world) lastWithRow(c *content, k kind, id string) (*transaction, error) {
	got := *c
	got.rows = withID(c.rows, id)
	var err error
	for _, x := range slices.Backward(w.db.all()) {
		want := *x.tables[k]
		want.rows = withID(want.rows, id)
		err = w.compare(&got, &want)
		if err == nil {
			return x, nil
		}
	}

	return nil, err
}

func withID(rows []row, id string) []row {
	return slices.DeleteFunc(slices.Clone(rows), func(r row) bool { return r["id"] != id })
}

// goldReachedByAllRows checks that gold has the sums of the silver versions that it records, and returns the newest transaction that all
// their rows have reached. The caller holds w.mu.
func (w *world) goldReachedByAllRows(totals *content) (*transaction, error) {
	reached := w.db.newest()
	for _, total := range totals.rows {
		k := kind(total["kind"])
		version, _ := totals.Txn(gold.AppID(goldName, w.path(k))) // without one, the sum is compared with that of the first version
		source, err := w.read(w.path(k), version)
		if err != nil {
			return nil, err
		}
		if total.number("n") != sum(source.rows) {
			return nil, fmt.Errorf("gold has the row %v, but version %d of its source has the sum %d", total, version, sum(source.rows))
		}

		x, err := w.reachedByAllRows(source, k)
		if err != nil {
			return nil, err
		}
		if x.commit < reached.commit {
			reached = x
		}
	}

	return reached, nil
}
