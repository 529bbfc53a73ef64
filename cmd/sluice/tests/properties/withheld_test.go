package properties

import (
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// These stories are about dead letters whose values were withheld from the lake.

const (
	excludesSSN = "bronze.columns.exclude=ssn "
	retryAll    = "connector letters c --retry"
	selectIDs   = "sql -o csv 'SELECT id FROM silver.t ORDER BY id'"
)

// sendAvro produces a row for each ID. The even ones go to partition 0.
func (s story) sendAvro(ids ...int) {
	var records []*kgo.Record
	for _, id := range ids {
		key, value := object{"id": id}, object{"id": id, "ssn": "HIDDEN", "name": fmt.Sprint("person-", id)}
		record := &kgo.Record{Topic: topics[0], Partition: int32(id % 2)}
		record.Key = registry.encode(key, key)
		record.Value = registry.encode(value, value)
		records = append(records, record)
	}

	must(s.producer.ProduceSync(context.Background(), records...).FirstErr())
	time.Sleep(auditTime)
}

func (s story) setConverter() { s.run("connector put c --patch " + avroProperties("")) }

// expire makes Kafka delete the records of a partition before an offset.
func (s story) expire(partition int32, offset int64) {
	request := kmsg.NewPtrDeleteRecordsRequest()
	before := []kmsg.DeleteRecordsRequestTopicPartition{{Partition: partition, Offset: offset}}
	request.Topics = []kmsg.DeleteRecordsRequestTopic{{Topic: topics[0], Partitions: before}}
	_, err := request.RequestWith(context.Background(), s.producer)
	must(err)
}

// retryInPart runs a retry that must leave some letters open, and print some texts.
func (s story) retryInPart(texts ...string) {
	s.t.Helper()
	output := fmt.Sprint(s.command("sluice " + retryAll))
	for _, text := range texts {
		if !strings.Contains(output, text) {
			s.t.Errorf("the retry should fail with %q, and returns: %s", text, output)
		}
	}
}

func (s story) wantNeverWritten(text string) {
	s.t.Helper()
	for _, o := range s.lake.objects() {
		if strings.Contains(o.decoded(), text) {
			s.t.Errorf("%s has %s", o.key, text)
		}
	}
}

func TestWithheldRecordsArriveWhileKafkaHasThem(t *testing.T) {
	for _, create := range []string{createAppend, createAppend + "bronze.enabled=false ", createSink + "silver.keys=id "} {
		tell(t, func(s story) {
			s.run(create + excludesSSN)
			s.sendAvro(1, 2, 3)
			s.sendAvro(4, 5, 6)
			s.retryInPart("6 refused", "schema.registry.url")

			s.expire(0, 1)
			s.setConverter()
			s.run(retryAll+" --record shop.orders/1@1", "1 resolved")
			s.retryInPart("4 resolved", "1 refused", "not in Kafka either")

			s.expire(0, 3)
			s.expire(1, 3)
			registry.reset()
			s.run("table rebuild silver/t --yes")
			s.run(selectIDs, "^id\n1\n3\n4\n5\n6\n")
			s.wantNeverWritten("HIDDEN")

			s.run("connector put c --patch bronze.columns.exclude=")
			s.run("connector notices c", "column-emptied")
		})
	}
}

func TestARetryReadsManyWithheldRecords(t *testing.T) {
	tell(t, func(s story) {
		ids := make([]int, 5000)
		for i := range ids {
			ids[i] = i
		}

		s.run(createAppend + excludesSSN)
		s.sendAvro(ids...)
		s.setConverter()
		s.run(retryAll)
		s.run("sql -o csv 'SELECT count(*), count(DISTINCT name) FROM silver.t'", "5000,5000")
	})
}

func TestARetryTakesNoRecordOfAnotherTopicWithTheSameName(t *testing.T) {
	tell(t, func(s story) {
		s.run(createAppend + excludesSSN)
		s.sendAvro(2)
		s.run("connector stop c")

		must(s.broker.DeleteTopic(topics[0]))
		must(s.broker.CreateTopic(topics[0], partitions[0], nil))
		s.producer.PurgeTopicsFromClient(topics[0])
		s.run("connector offsets continue c")
		s.run("connector resume c")
		s.sendAvro(4)

		s.setConverter()
		s.retryInPart("1 resolved", "not in Kafka either")
		s.run(selectIDs, "^id\n4\n")
	})
}

func TestARetryDoesNotBringAnErasedRowBack(t *testing.T) {
	for create, selection := range map[string]string{
		createSink + "silver.keys=id ":         "--key id=2",
		createAppend:                           "--where id=2",
		createAppend + "bronze.enabled=false ": "--where id=2",
	} {
		tell(t, func(s story) {
			s.run(create + excludesSSN)
			s.sendAvro(1, 2, 4)
			s.send(`{"id":2,"name":"sent as JSON"}`)
			if err := s.command("sluice table erase silver/t --yes " + selection); err != nil && !strings.Contains(err.Error(), "incomplete") {
				s.t.Fatal(err)
			}

			s.setConverter()
			s.run(retryAll)
			s.run(selectIDs, "^id\n1\n4\n")
			s.wantNeverWritten("person-2")
		})
	}
}

func TestARetryAppliesAnExclusionThatIsNewerThanItsLetters(t *testing.T) {
	tell(t, func(s story) {
		s.run(createAppend)
		s.send(`{"id":0}`)
		s.sendAvro(1, 2)
		s.send(`{"id":3}`)
		s.run("connector put c --patch " + excludesSSN + avroProperties(""))

		s.run(retryAll, "2 resolved")
		s.run(selectIDs, "^id\n0\n1\n2\n3\n")

		isAmendment := func(o storedObject) bool {
			return strings.Contains(string(o.data), `"appId":"sluice-amended","version":`)
		}
		if !slices.ContainsFunc(s.lake.objects(), isAmendment) {
			s.t.Error("no commit has the txn of amendments, whose name must not change")
		}

		rows, _ := s.lake.read("bronze/" + topics[0])
		for _, r := range rows {
			if value, _ := base64.StdEncoding.DecodeString(fmt.Sprint(r["kafka_value"])); strings.Contains(fmt.Sprint(r, string(value)), "HIDDEN") {
				s.t.Errorf("bronze has %v", r)
			}
		}
	})
}

func TestThePlaceholderOfAWithheldValueIsNoEvent(t *testing.T) {
	tell(t, func(s story) {
		s.run(createAppend + excludesSSN)
		s.send(`{"value":"first"}`)
		s.send("plain words")
		s.run("connector letters c", "StringConverter", "!plain words")

		s.run("connector put c --patch value.converter=StringConverter")
		s.run("table rebuild silver/t --yes")
		s.run(retryAll, "1 resolved")
		s.run("sql -o csv 'SELECT value FROM silver.t ORDER BY 1'", "^value\nfirst\nplain words\n")
	})
}

func TestARetryEndsIfTheRegistryOrKafkaIsDown(t *testing.T) {
	tell(t, func(s story) {
		s.run(createAppend + excludesSSN)
		s.sendAvro(1, 2, 3)
		s.setConverter()

		registry.isDown.Store(true)
		s.retryInPart("3 refused", "schema registry cannot be used")
		registry.isDown.Store(false)

		var isKafkaDown atomic.Bool
		isKafkaDown.Store(true)
		s.broker.ControlKey(int16(kmsg.Fetch), func(kmsg.Request) (kmsg.Response, error, bool) {
			s.broker.KeepControl()
			if isKafkaDown.Load() {
				return nil, io.EOF, true
			}
			return nil, nil, false
		})

		s.retryInPart("3 refused", "cannot be read from Kafka")
		isKafkaDown.Store(false)
		time.Sleep(auditTime)

		s.run(retryAll, "3 resolved")
	})
}

func TestTheStatusHasTheReasonOfTheLastRetry(t *testing.T) {
	tell(t, func(s story) {
		s.run(createSink)
		for id := range 3 {
			value := object{"id": id, "name": fmt.Sprint("person-", id)}
			s.send(string(registry.encode(value, value)))
		}

		s.retryInPart("3 refused")
		s.run("connector letters c", "schema.registry.url", "!last retry")

		s.setConverter()
		s.retryInPart("3 refused")
		s.stopNode()
		s.startNode()
		time.Sleep(auditTime)
		s.run("connector status c", "silver.keys", "!schema.registry.url", "!JSON")

		s.run("connector put c --patch silver.keys=id transforms=c transforms.c.type=Cast$Value transforms.c.spec=name:int32 " +
			"silver.rebuild.automatic=false")
		s.retryInPart("3 refused", "not a number")
		s.run("connector letters c", "3 open in", "last retry.*transform", "!silver.keys", "!not a number")
	})
}

// The retry has checked the bans, and its commit arrives after the erasure has listed the files of bronze.
func TestAFrozenRetryDoesNotPassAnErasure(t *testing.T) {
	for _, selection := range []string{"--column name", "--key id=2"} {
		tell(t, func(s story) {
			s.run(createSink + "silver.keys=id " + excludesSSN)
			s.sendAvro(2, 4)
			s.send(`{"id":2,"name":"sent as JSON"}`)
			s.setConverter()

			frozen := s.freezeRetry()
			retried := make(chan error)
			go func() { retried <- s.command("sluice " + retryAll) }()
			select {
			case <-frozen:
			case err := <-retried:
				s.t.Fatalf("the retry has amended nothing: %v", err)
			}

			s.run("table erase silver/t --yes " + selection)
			must(<-retried)
			s.run(selectIDs, "\n4\n")
			for _, o := range s.lake.objects() {
				if data, err := s.lake.Get(s.t.Context(), o.key); err == nil && strings.Contains(storedObject{o.key, data}.decoded(), "person-2") {
					s.t.Errorf("%s: %s has an erased value", selection, o.key)
				}
			}
		})
	}
}

// freezeRetry delays the first commit of amended rows, and those of erasures even longer. It closes the result when the delay begins.
func (s story) freezeRetry() <-chan struct{} {
	frozen := make(chan struct{})
	var wasFrozen atomic.Bool

	s.lake.beforeCommit.Store(new(func(data string) {
		switch {
		case strings.Contains(data, `"RETRY"`) && strings.Contains(data, `"remove"`) && !wasFrozen.Swap(true):
			close(frozen)
			time.Sleep(mergeTime)
		case strings.Contains(data, "numErasedRows"):
			time.Sleep(2 * mergeTime)
		}
	}))
	return frozen
}
