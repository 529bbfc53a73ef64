package erase

import (
	"testing"
	"testing/synctest"
)

func TestErasureReachesAClosedTable(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ids := w.smallLake()
		synctest.Wait()
		w.withTask("a/t/silver/db", func(task *task) {
			m := task.run.(*mergeRun).mergers["silver/db"]
			w.must(m.Flush(t.Context()))
			if !m.Suspend() {
				t.Fatal("the table was not closed")
			}
		})

		w.erase("silver/db", "id=7")
		w.wantSmallLakeErased(ids)
		w.send(w.update(1, "Ann", "Anna"))
		w.wantRows("silver/db", "id,name", "1,Anna", "3,Bob")
		w.wantNoSecret()
	})
}
