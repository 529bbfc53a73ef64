//go:build real

package e2e

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/internal/testkit/proc"
)

// TestRestoreOnRealKafka imports a history, lets Apache Kafka lose the start of the topic and then all of it, and restores it each time.
func TestRestoreOnRealKafka(t *testing.T) {
	kafka := proc.StartKafka(t, t.TempDir())
	client, err := kgo.NewClient(kgo.SeedBrokers(kafka.Addr))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()

	n := newNode(t, kafka.Addr)
	n.start(t)
	n.ready(t)
	sluice := func(input string, args ...string) (string, error) {
		cmd := exec.Command(proc.Sluice(t), append(args, "--url", n.rest)...)
		cmd.Stdin = strings.NewReader(input)
		began := time.Now()
		out, err := cmd.CombinedOutput()
		t.Logf("%s took %.1f s: %s", args, time.Since(began).Seconds(), out)
		return string(out), err
	}

	until := func(want, input string, args ...string) {
		t.Helper()
		proc.Eventually(t, 2*time.Minute, fmt.Sprint(args, " prints ", want), func() (bool, string) {
			out, _ := sluice(input, args...)
			return strings.Contains(out, want), out
		})
	}

	const aggregates, versions = 200, 10
	var history strings.Builder
	for i := range aggregates * versions {
		fmt.Fprintf(&history, `{"event_id":"e%d","event_type":"Noted","aggregate_type":"line","aggregate_id":"%d","event_version":%d,`+
			`"created_at":"2001-01-01T00:00:00Z"}`+"\n", i, i%aggregates, i/aggregates+1)
	}
	n.put(t, "crm", map[string]string{"connector.class": "EventStore", "events.partitions": "2"})
	until("events imported", history.String(), "events", "import", "crm", "-")

	admin := kadm.NewClient(client)
	for round, lose := range []func() error{
		func() error {
			var cut kadm.Offsets
			cut.AddOffset("events.crm", 0, 100, -1)
			_, err := admin.DeleteRecords(t.Context(), cut)
			return err
		},
		func() error {
			_, err := admin.DeleteTopic(t.Context(), "events.crm")
			return err
		},
	} {
		log, err := admin.ListEndOffsets(t.Context(), "events.crm")
		if err != nil || log.Error() != nil {
			t.Fatal(err, log.Error())
		}
		n.caughtUp(t, "crm", ends{"events.crm": {0: log["events.crm"][0].Offset, 1: log["events.crm"][1].Offset}}, nil, time.Minute)
		if err := lose(); err != nil {
			t.Fatal(err)
		}

		until("is restored", "", "events", "restore", "crm", "--yes")
		until(fmt.Sprintf("0 events imported; crm had %d 000", aggregates*versions/1000), history.String(), "events", "import", "crm", "-")
		if out, err := sluice("", "events", "append", "crm", "line", "7", "Noted", "--version", fmt.Sprint(versions+round)); err != nil {
			t.Fatal(out)
		}
	}

	until("health: ok", "", "connector", "status", "crm")
}
