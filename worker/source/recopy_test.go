package source

import (
	"testing"
	"time"
)

// reload deletes every second row of a table and changes the others without moving the log, as loading a dump with sql_log_bin=0 does.
func (r *rig) reload(name string) {
	r.do(func() {
		r.incomplete = true
		t := r.db.tables[name]
		for i := 1; i < len(t.slots); i += 2 {
			t.slots[i] = nil
		}
		t.changeAllRows()
	})
}

// A sink only replaces or removes a row for a copy at a higher position.
func TestACopyReplacesAnEarlierOneAlthoughTheLogHasNotMoved(t *testing.T) {
	for name, copyAndReload := range map[string]func(*rig){
		"the first copy is complete": func(r *rig) {
			r.start()
			r.settle()
			r.reload("a")
			r.snapshot("a")
		},
		"only its later cuts have the position": func(r *rig) {
			r.before("Cut", 2, func() { r.db.commit(func() {}) })
			r.start()
			r.settle()
			r.killAndStart()
			r.settle()
			r.reload("a")
			r.snapshot("a")
		},
		"a read fails": func(r *rig) {
			r.options.Hold = time.Minute
			r.failAt("Read", 15, errLost)
			r.start()
			r.await("the first rows", func() bool { return len(r.events("a")) > 0 })
			r.reload("a")
			r.snapshot("a")
		},
		"the owner is killed before it stores the cut": func(r *rig) {
			r.options.Hold = time.Minute
			r.before("Read", 1, func() { r.blockAt("Flush", 2) }) // the first one delivers the rows
			r.start()
			r.await("the first rows", func() bool { return len(r.events("a")) > 0 })
			r.owner.kill()
			r.reload("a")
			r.do(func() { r.db.tables["a"].version = r.db.nextFile() })
			r.start()
		},
	} {
		simulateCase(t, name, func(r *rig) {
			r.createForManyCuts("a", 20)
			copyAndReload(r)
			r.expectEqual()
		})
	}
}

func TestACopyAtALaterPositionKeepsTheLogID(t *testing.T) {
	simulate(t, func(r *rig) {
		r.createForManyCuts("a", 20)
		r.start()
		r.settle()
		log := r.storedHead().Log
		r.db.delete("a", 1)
		r.snapshot("a")
		r.expectEqual()
		r.expect("the log id", r.storedHead().Log, log)
	})
}

func TestKeylessTableIsReportedWhileItIsCopiedAgain(t *testing.T) {
	simulateCase(t, "without schema.follow", func(r *rig) {
		r.db.create("b", false, 3)
		r.run()
		r.do(func() { r.db.busy = 3 })
		r.snapshot("b")
		r.expect("the table", r.awaitNotice(kindDoubled).Subject, "public.b")
		r.awaitNoNotice()
		r.expect("the copies", r.copies("b"), 2)
	})
}
