package source

import (
	"crypto/rand"
	"os"
	"reflect"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/kafka"
)

// The file must stay readable forever.
func TestProgressOfVersion1(t *testing.T) {
	golden, err := os.ReadFile("testdata/progress-v1.txt")
	if err != nil {
		t.Fatal(err)
	}

	got := progress{tables: map[capture.TableID]tableState{}}
	for line := range strings.Lines(string(golden)) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "\t")
		if err := got.apply([]byte(key), []byte(value)); err != nil {
			t.Fatal(err)
		}
	}

	id := capture.TableID{Schema: "public", Name: "a.b"}
	state := tableState{
		Topic:  "shop.public.a.b",
		Key:    []string{"id"},
		Stamp:  "s",
		Copy:   "why",
		Cursor: "7",
		From:   1 << 62,
		Rows:   9,
		Stale:  "how",
		Gone:   true,
	}

	h := head{
		Version:  1,
		Log:      1800000000,
		Position: &capture.Position{Commit: 1<<62 + 1, Resume: "r", Text: "0/1"},
		Adopt:    true,
		Format:   format(&capture.Options{}),
		Gap:      "g",
		Mending:  true,
		Finished: true,
	}
	if !reflect.DeepEqual(got.head, h) || !reflect.DeepEqual(got.tables, map[capture.TableID]tableState{id: state}) {
		t.Errorf("read %+v, want %+v", got, h)
	}

	for _, r := range []connectors.Record{headRecord(h), tableRecord(id, &state)} {
		if line := string(r.Key) + "\t" + string(r.Value) + "\n"; !strings.Contains(string(golden), line) {
			t.Errorf("wrote %s", line)
		}
	}
}

func TestLossesAndResetsKeepTheirStoredForm(t *testing.T) {
	state := tableState{Topic: "t", Losses: []capture.Loss{{Column: "c", Text: "NaN"}}, Reset: true}
	const want = `{"topic":"t","losses":[{"column":"c","text":"NaN"}],"reset":true}`
	if got := tableRecord(simID("a"), &state).Value; string(got) != want {
		t.Errorf("wrote %s, want %s", got, want)
	}
}

// The checksums are the CRC-32 of the connector's name.
func TestTheTopicOfProgressKeepsItsName(t *testing.T) {
	long := strings.Repeat("x", 225)
	for name, want := range map[string]string{
		"Shop_1.eu-west": "_sluice.source.Shop_1.eu-west",
		"my shop":        "_sluice.source.my_shop-17cf12e8",
		"my/shop":        "_sluice.source.my_shop-959f8539",
		long:             "_sluice.source." + long,
		long + "y":       "_sluice.source." + long + "-ed59c38b",
	} {
		if got := ProgressTopic(name); got != want {
			t.Errorf("the topic of %q is %s, want %s", name, got, want)
		}
	}
}

// putProgress adds a record to the topic of progress. An empty value is a tombstone.
func (r *rig) putProgress(key, value string) {
	record := connectors.Record{Key: []byte(key)}
	if value != "" {
		record.Value = []byte(value)
	}
	r.do(func() { r.kafka.append(r.kafka.topics[ProgressTopic("shop")].partitions[0], record) })
}

func TestProgressThatCannotBeReadFailsTheTask(t *testing.T) {
	for _, c := range []struct{ key, value, want string }{
		{"progress", `{"version":2,"log":"x"}`, "(version 2): upgrade this node"},
		{"progress", `{"version":1,"log":"x"}`, "is not a source's progress"},
		{"progress", `nonsense`, "delete the topic"},
		{"table public.a", `{}`, "is not a source's progress"},
		{`table ["public","a"]`, `[]`, "is not a source's progress"},
	} {
		simulateCase(t, c.key+" "+c.value, func(r *rig) {
			r.run()
			r.owner.stop()
			r.putProgress(c.key, c.value)
			r.start()
			r.expectFailure(c.want, "_sluice.source.shop")
		})
	}

	simulateCase(t, "two partitions", func(r *rig) {
		r.kafka.createTopic(ProgressTopic("shop"), kafka.TopicSpec{Partitions: 2})
		r.start()
		r.expectFailure("has 2 partitions, but must have one")
	})
}

func TestUnknownKeysAreIgnoredAndTombstonesRemoveProgress(t *testing.T) {
	simulate(t, func(r *rig) {
		r.db.create("b", true, 1)
		r.run()
		r.owner.stop()
		r.putProgress("of a later release", "anything")
		r.putProgress(`table ["public","b"]`, "")
		r.start()
		r.expectEqual()
		r.expect("the copies", []int{r.copies("a"), r.copies("b")}, []int{1, 2})
		r.owner.stop()
		r.putProgress("progress", "")
		r.expect("there is an offset", r.offset() != nil, false)
	})
}

// A broker may split a batch that is too large, so the position must not come before the orders that it relies on.
func TestThePositionIsTheLastRecordOfItsBatch(t *testing.T) {
	simulate(t, func(r *rig) {
		batches := 0
		r.kafka.onProgress = func() {
			records := r.kafka.topics[ProgressTopic("shop")].partitions[0].records
			if key := string(records[len(records)-1].Key); key != headKey && key != ownerKey {
				r.broken("a batch of progress ends with the key %s", key)
			}
			batches++
			r.checkProgress()
		}

		r.run()
		r.owner.stop()
		r.must(ClearOffsets(r.ctx(), r.config()))
		r.expect("batches were checked", batches > 3, true)
		r.expect("the version in the last record", r.storedHead().Version, 1)
	})
}

func TestTwoOwnersMayCreateTheTopicOfProgressAtOnce(t *testing.T) {
	simulate(t, func(r *rig) {
		r.before("CreateProgress", 1, func() {
			r.do(func() { r.kafka.createTopic(ProgressTopic("shop"), kafka.TopicSpec{Partitions: 1}) })
		})
		r.run()
		r.expect("the failures", r.watch.get().failures, []string{})
	})
}

// The other tests of the loop use a simulated broker. This one shows that Kafka's protocol gives the source what it relies on.
func TestProgressIsKeptAndFencedByABroker(t *testing.T) {
	t.Parallel()
	r, _ := newRealRig(t)
	r.run()
	r.expect("the findings", Check(r.ctx(), r.config()), []capture.Finding{})
	former := r.owner
	former.process.suspend()
	r.start()
	r.settle()
	r.owner.stop()
	r.expect("the rows that the second owner has sent", r.owner.Status().Events, 0)
	r.expect("the stored position", r.offset()["text"], r.db.endPosition().Text)

	r.db.insert("a", 1)
	former.process.resume()
	r.await("the former owner to be fenced", func() bool {
		return strings.Contains(strings.Join(r.watch.get().failures, "\n"), kafka.ErrFenced.Error())
	})
}

func TestARowThatABrokerRefusesFailsWithItsKey(t *testing.T) {
	t.Parallel()
	r, _ := newRealRig(t)
	r.options.KeySchemas = true
	r.topics.Settings = map[string]string{"max.message.bytes": "2000"}
	r.db.create("a", true, 5)

	for range 300 {
		r.db.tables["a"].slots[3].big += rand.Text()
	}
	r.start()
	r.expectFailure("table public.a", `key {"id":4}`, "--add-config max.message.bytes=1048576")
}
