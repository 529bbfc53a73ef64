package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/internal/testkit/proc"
)

const (
	// viewsName is the name of a topic of plain events, and of the sink that appends it without bronze.
	viewsName       = "views"
	viewsPath       = "silver/" + viewsName
	viewsPartitions = 6
	// Of the events, one in each brokenEvery is malformed, and after each newColumnEvery they get another member.
	brokenEvery, newColumnEvery = 97, 400
)

// viewLoad sends numbered events to a table that the owners of its partitions write.
type viewLoad struct {
	stop context.CancelFunc
	done sync.WaitGroup
	// sent and err belong to the sender until it is done.
	sent int
	err  error
}

// viewsConfig returns the configuration of the sink.
func viewsConfig() map[string]string {
	return map[string]string{
		"connector.class":    "LakehouseSink",
		"topics":             viewsName,
		"cdc.format":         "append",
		"bronze.enabled":     "false",
		"commit.interval.ms": "200",
	}
}

// sendViews sends an event to each partition ten times a second. It holds gate while the broker has not answered, as shopLoad does.
func sendViews(tb testing.TB, client *kgo.Client, gate sync.Locker) *viewLoad {
	ctx, stop := context.WithCancel(tb.Context())
	l := &viewLoad{stop: stop}
	l.done.Go(func() {
		for tick := time.Tick(100 * time.Millisecond); ctx.Err() == nil && l.err == nil; <-tick {
			gate.Lock()
			l.err = l.sendRound(client)
			gate.Unlock()
		}
	})
	return l
}

func (l *viewLoad) sendRound(client *kgo.Client) error {
	var records []*kgo.Record
	for partition := range int32(viewsPartitions) {
		value := fmt.Sprintf(`{"id":%d,"extra%d":true}`, l.sent, l.sent/newColumnEvery)
		if isBrokenView(l.sent) {
			value = strings.TrimSuffix(value, "}")
		}
		records = append(records, &kgo.Record{Topic: viewsName, Partition: partition, Value: []byte(value)})
		l.sent++
	}

	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	return client.ProduceSync(ctx, records...).FirstErr()
}

func isBrokenView(id int) bool { return id%brokenEvery == brokenEvery-1 }

// finish ends the load, and checks that each event is either one row with all its values, or one dead letter.
func (l *viewLoad) finish(tb testing.TB, n *node) {
	tb.Helper()
	l.stop()
	l.done.Wait()
	if l.err != nil {
		tb.Fatal("produce: ", l.err)
	}

	var wantRows, wantLetters []string
	for id := range l.sent {
		event := fmt.Sprintf("%s-%d-%d", viewsName, id%viewsPartitions, id/viewsPartitions)
		if isBrokenView(id) {
			wantLetters = append(wantLetters, event)
		} else {
			wantRows = append(wantRows, fmt.Sprintf("%s %d extra%d", event, id, id/newColumnEvery))
		}
	}

	proc.Eventually(tb, 3*time.Minute, "the sink has read all views", func() (bool, string) { return n.hasReadViews(tb, l.sent) })
	sameRows(tb, viewsPath, n.viewRows(tb), wantRows)
	if len(wantLetters) > 0 {
		sameRows(tb, "the dead letters of "+viewsName, n.viewLetters(tb), wantLetters)
	}
}

// hasReadViews reports whether the offsets of the sink add up to a number of records.
func (n *node) hasReadViews(tb testing.TB, records int) (bool, string) {
	_, body := n.call(tb, "GET", "/connectors/"+viewsName+"/offsets", nil)
	var answer struct {
		Offsets []struct {
			Offset struct {
				Next int `json:"kafka_offset"`
			}
		}
	}
	if err := json.Unmarshal([]byte(body), &answer); err != nil {
		return false, body
	}

	for _, partition := range answer.Offsets {
		records -= partition.Offset.Next
	}
	return records == 0, body + n.failedTasks(tb, viewsName)
}

// viewRows returns the record, the number and the members that are true of each row.
func (n *node) viewRows(tb testing.TB) (rows []string) {
	for _, line := range n.cat(tb, viewsPath) {
		values := members(tb, line)
		row := strings.Trim(string(values["_event_id"]), `"`) + " " + string(values["id"])
		for name, value := range values {
			if string(value) == "true" {
				row += " " + name
			}
		}
		rows = append(rows, row)
	}

	return rows
}

func (n *node) viewLetters(tb testing.TB) (records []string) {
	for _, line := range n.cat(tb, "bronze/_dead_letters", "--columns", "topic,partition,offset") {
		values := members(tb, line)
		if string(values["topic"]) == `"`+viewsName+`"` {
			records = append(records, fmt.Sprintf("%s-%s-%s", viewsName, values["partition"], values["offset"]))
		}
	}
	return records
}
