package node

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/internal/testkit/proc"
)

// lines collects a log.
type lines struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *lines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *lines) count(text string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.b.String(), text)
}

// A connector that makes no progress reports that in its status, and once in the log, if all its records are dead
// letters of decoding or of the merge, or if its topic does not exist.
func TestStalledConnectorsAreReported(t *testing.T) {
	t.Parallel()
	br := broker.Start(t)
	br.Topic("garbage", 1)
	br.Topic("keyless", 1)
	br.Topic("fine", 1)
	var log lines
	n := startNode(t, br.Servers(), slog.NewTextHandler(&log, nil))

	for i := range 15 {
		event := cdctest.Event{After: cdctest.ID(i + 1), LSN: i + 1}.String()
		br.Put(broker.Rec("garbage", 0, "", fmt.Sprintf("%d;no;json", i)), broker.Rec("keyless", 0, "", event),
			broker.Rec("fine", 0, fmt.Sprintf(`{"id":%d}`, i+1), event))
	}

	for name, topic := range map[string]string{"garbage": "garbage", "keyless": "keyless", "fine": "fine", "mistyped": "fein"} {
		format, keys := "debezium", ""
		switch name {
		case "garbage":
			format = "auto"
		case "keyless":
			keys = "missing" // a column that no row has
		}
		n.call("PUT", "/connectors/"+name+"/config", object("connector.class", "LakehouseSink", "topics", topic, "commit.interval.ms", "50",
			"silver.keys", keys, "cdc.format", format), 201)
	}

	const dead = "every record becomes a dead letter: "
	n.until("/connectors/garbage/status", dead)
	n.until("/connectors/keyless/status", dead)
	n.until("/connectors/mistyped/status", "waiting for topics that do not exist yet: fein")
	if text := n.until("/sluice/v1/connectors",
		`"name":"garbage","state":"RUNNING","tasks":2,"running":2,"failed":0,"lag":0,"dead_letters":15`); !strings.Contains(text,
		`"trouble":"`+dead) {
		t.Error(text)
	}

	// The table's task has a trace until its first input arrives, which may be long after the partition's task has counted the rows.
	proc.Eventually(t, time.Minute, "both tasks of fine have all rows and no trace", func() (bool, string) {
		_, text := n.try("GET", "/sluice/v1/connectors/fine/tasks", "")
		isHealthy := !strings.Contains(text, "trace") && strings.Contains(text, `"dead_letters":0`)
		return isHealthy && strings.Count(text, `"rows":15`) == 2, text
	})

	time.Sleep(1500 * time.Millisecond) // tasks are looked at each second
	if said := log.count(dead); said != 2 {
		t.Errorf("the log says %d times that records are dead letters, of 2 connectors", said)
	}
	if said := log.count("waiting for topics that do not exist yet: fein"); said != 1 {
		t.Errorf("the log says %d times that the topic is missing", said)
	}
}
