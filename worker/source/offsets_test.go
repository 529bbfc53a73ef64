package source

import (
	"fmt"
	"math"
	"strconv"
	"testing"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/kafka"
)

func (r *rig) offset() map[string]any {
	r.t.Helper()
	offset, err := Offsets(r.ctx(), r.config())
	r.must(err)
	return offset
}

func TestOffsetsShowTheStoredPosition(t *testing.T) {
	simulate(t, func(r *rig) {
		r.expect("a new source has an offset", r.offset() != nil, false)
		r.run()
		at := r.db.endPosition()
		r.expect("the offset", fmt.Sprintf("%#v", r.offset()), fmt.Sprintf("%#v", map[string]any{
			"log":    strconv.FormatUint(r.events("a")[0].log, 10),
			"commit": strconv.FormatUint(at.Commit, 10),
			"resume": at.Resume,
			"text":   at.Text,
		}))
		r.expect("the times that it was taken over", r.count("Writer"), 1)

		for _, call := range []string{"Offsets", "Fetch"} {
			r.failAt(call, 1, errLost)
			_, err := Offsets(r.ctx(), r.config())
			r.expect("the error", err, errLost)
		}
	})
}

func TestAnEarlierOffsetOfTheSameLogRepeatsChangesAndCopiesNothing(t *testing.T) {
	simulate(t, func(r *rig) {
		r.db.create("bag", false, 2)
		r.run()
		earlier, oldest := r.offset(), r.db.endPosition().Commit
		r.db.insert("a", 1)
		r.settle()
		r.owner.stop()
		r.db.oldest = oldest
		r.must(SetOffsets(r.ctx(), r.config(), earlier))
		r.expect("the offset", r.offset(), earlier)
		r.start()
		r.expectEqual()
		r.expect("the operations", []string{r.ops("a"), r.ops("bag")}, []string{"rrrrrcc", "rr"})
	})
}

func TestAnOffsetOfDebeziumCopiesOnlyWhatItsTopicsCannotHave(t *testing.T) {
	simulate(t, func(r *rig) {
		d := r.db
		r.incomplete = true
		d.end = 1<<53 + 1 // A float64 cannot hold it.
		d.create("a", true, 5)
		d.create("bag", false, 5)
		d.create("unpublished", true, 2)
		d.setPublished("a", true)
		d.setPublished("bag", true)
		d.oldest = d.end
		r.must(SetOffsets(r.ctx(), r.config(), map[string]any{"lsn": d.end}))
		d.delete("a", 1)
		r.start()
		r.settle()
		r.expect("the operations", []string{r.ops("a"), r.ops("bag"), r.ops("unpublished")}, []string{"d", "rrrrr", "rr"})
		r.expect("the times that a slot was created", r.count("Attach"), 0)
		r.expect("the log has an id", r.events("a")[0].log > 0, true)

		// A table that appears later is not one of Debezium's.
		r.owner.kill()
		d.create("later", true, 2)
		d.setPublished("later", true)
		r.start()
		r.settle()
		r.expect("the operations of a later table", r.ops("later"), "rr")
	})
}

func TestAnOffsetOfAnotherLogGetsAHigherID(t *testing.T) {
	for name, log := range map[string]uint64{"a lower one": 5, "a higher one": 1<<40 - 1} {
		simulateCase(t, name, func(r *rig) {
			r.db.create("bag", false, 2)
			r.run()
			r.owner.stop()
			offset, before := r.offset(), r.storedHead().Log
			offset["log"] = strconv.FormatUint(log, 10)
			r.must(SetOffsets(r.ctx(), r.config(), offset))
			if now := r.storedHead().Log; now <= max(log, before) {
				t.Errorf("the log id %d follows %d and %d", now, before, log)
			}

			r.start()
			r.expectEqual()
			r.killAndStart()
			r.expectEqual()
			r.expect("the copies", []int{r.copies("a"), r.copies("bag")}, []int{1, 2})
		})
	}
}

func TestAnOffsetThatIsSetAfterAResetCopiesNoTableWithAKey(t *testing.T) {
	simulate(t, func(r *rig) {
		r.run()
		r.owner.stop()
		offset := r.offset()
		r.must(ClearOffsets(r.ctx(), r.config()))
		r.must(SetOffsets(r.ctx(), r.config(), offset))
		r.start()
		r.expectEqual()
		r.expect("the copies", r.copies("a"), 1)
	})
}

func TestABadOffsetChangesNothing(t *testing.T) {
	simulate(t, func(r *rig) {
		r.run()
		for _, c := range []struct {
			offset map[string]any
			want   string
		}{
			{map[string]any{"commit": 5, "log": "7"}, "GET /connectors/shop/offsets"},
			{map[string]any{"commit": "5"}, "not a source offset"},
			{map[string]any{"commit": "5", "log": strconv.Itoa(1 << 40)}, "not a source offset"},
			{map[string]any{"file": "binlog.1"}, "the offset has no lsn"},
			{map[string]any{"lsn": math.NaN()}, "not JSON"},
		} {
			r.expectInvalid(SetOffsets(r.ctx(), r.config(), c.offset), c.want)
		}

		r.failAt("Connect", 1, errLost)
		r.expect("the error", SetOffsets(r.ctx(), r.config(), map[string]any{"lsn": 5}), errLost)
		r.expect("the times that it was taken over", r.count("Writer"), 1)
	})
}

func TestAChangeOfOffsetsReportsThatItWasNotStored(t *testing.T) {
	simulate(t, func(r *rig) {
		r.run()
		r.owner.stop()
		offset := r.offset()
		for _, nth := range []int{1, 2} {
			r.failAt("Flush", nth, errLost)
			r.expect("the error of setting", SetOffsets(r.ctx(), r.config(), offset), errLost)
			r.failAt("Flush", nth, errLost)
			r.expect("the error of clearing", ClearOffsets(r.ctx(), r.config()), errLost)
		}
	})
}

func TestClearedOffsetsStartTheSourceAsANewOneUnderAHigherLogID(t *testing.T) {
	simulate(t, func(r *rig) {
		r.db.create("dropped", true, 1)
		r.run()
		r.db.drop("dropped")
		r.settle()
		r.owner.stop()
		offset := r.offset()
		offset["log"] = strconv.Itoa(1 << 39) // It is far ahead of the clock.
		r.must(SetOffsets(r.ctx(), r.config(), offset))
		before := r.storedHead().Log
		r.must(ClearOffsets(r.ctx(), r.config()))
		r.expect("there is an offset", r.offset() != nil, false)
		r.expect("the dropped table is stored as gone", r.storedTables()[simID("dropped")].Gone, true)
		r.start()
		r.expectEqual()
		r.killAndStart()
		r.expectEqual()
		r.expect("the copies", r.copies("a"), 2)
		r.expect("the last gap", r.owner.Status().LastGap, "")
		if now := r.storedHead().Log; now <= before {
			t.Errorf("the log id %d follows %d", now, before)
		}
	})
}

func TestALogIDIsHigherThanOneWhoseProgressIsLost(t *testing.T) {
	simulate(t, func(r *rig) {
		r.run()
		r.owner.stop()
		before := r.storedHead().Log
		delete(r.kafka.topics, ProgressTopic("shop"))
		r.db.delete("a", 1)
		r.start()
		r.expectEqual()
		if now := r.storedHead().Log; now <= before {
			t.Errorf("the log id %d follows %d", now, before)
		}
	})
}

func TestCheckReportsAllThatIsMissing(t *testing.T) {
	database := capture.Finding{Text: "wal_level is replica", Repair: "ALTER SYSTEM"}
	password := capture.Finding{Text: "the password is wrong", Repair: "ALTER ROLE"}
	topic, lost := capture.Finding{Text: "the topic is not compacted", Warning: true}, capture.Finding{Text: errLost.Error()}
	for _, c := range []struct {
		call string
		err  error
		want []capture.Finding
	}{
		{"none", nil, []capture.Finding{database, topic}},
		{"Connect", &password, []capture.Finding{password, topic}},
		{"Check", errLost, []capture.Finding{lost, topic}},
		{"CheckProgress", errLost, []capture.Finding{database, lost}},
		{"CheckProgress", kafka.ErrUnknownTopic, []capture.Finding{database}},
		{"CheckProgress", kafka.ErrAuthorization, []capture.Finding{database}},
		{"CheckWriter", errLost, []capture.Finding{database, topic, lost}},
	} {
		simulateCase(t, fmt.Sprint(c.call, ": ", c.err), func(r *rig) {
			r.db.findings = []capture.Finding{database}
			r.kafka.faults = []string{topic.Text}
			r.refuse(c.call, c.err)
			r.expect("the findings", Check(r.ctx(), r.config()), c.want)
			r.expect("the changes", r.count("Writer")+r.count("CreateProgress")+r.count("Publish")+r.count("Attach"), 0)
		})
	}

	simulateCase(t, "without Kafka", func(r *rig) {
		r.db.findings = []capture.Finding{database}
		c := r.config()
		c.Kafka = BrokerOf(nil)
		r.expect("the findings", Check(r.ctx(), c), r.db.findings)
	})
}

func TestDropRemovesTheSlot(t *testing.T) {
	simulate(t, func(r *rig) {
		r.failAt("Connect", 1, errLost)
		_, err := Drop(r.ctx(), r.config())
		r.expect("the error", err, errLost)
		done, err := Drop(r.ctx(), r.config())
		r.must(err)
		r.expect("the result", []any{done, r.db.dropped}, []any{[]string{"The slot is dropped."}, true})
	})
}

func TestRetainedLogOfAStoppedSourceIsMeasuredWithOrWithoutKafka(t *testing.T) {
	simulate(t, func(r *rig) {
		r.run()
		r.owner.stop()
		measure := func(c Config) capture.Position {
			_, err := Retained(r.ctx(), c)
			r.must(err)
			return r.db.measuredAt
		}

		c := r.config()
		r.expect("the position", measure(c), r.db.endPosition())
		r.failAt("Offsets", 1, errLost)
		r.expect("the position while Kafka fails", measure(c), capture.Position{})
		c.Kafka = nil
		r.expect("the position without Kafka", measure(c), capture.Position{})

		for _, call := range []string{"Connect", "Retained"} {
			r.failAt(call, 1, errLost)
			_, err := Retained(r.ctx(), c)
			r.expect("the error", err, errLost)
		}
	})
}
