package node

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore/file"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/ports"
	"sluice.io/sluice/internal/testkit/proc"
	"sluice.io/sluice/worker/backup"
)

func TestStartingOnABackupRestoresTheCluster(t *testing.T) {
	t.Parallel()
	h := newHosts(t, "n1")
	n := h.start("n1")
	n.createSink("shop", "orders")
	n.call("PUT", "/connectors/crm/config", object("connector.class", "EventStore", "events.partitions", "1"), http.StatusCreated)
	note := func(want string) {
		t.Helper()
		if status, text, _, _ := n.send("POST", "/sluice/v1/events/crm/line/1/events", `{"event_type": "Noted"}`); status != http.StatusOK {
			t.Fatal(text)
		}
		n.until("/rest/v1/events.crm?select=event_version&order=event_version", want)
	}

	h.flows(n)
	note(`{"event_version":1}`)
	lake, err := file.Open(h.lake)
	h.must(err)
	h.lake = t.TempDir()
	destination, err := file.Open(h.lake)
	h.must(err)
	_, err = backup.Run(t.Context(), lake, destination, nil)
	h.must(err)
	h.flows(n)
	note(`{"event_version":2}`)

	h.wipe("n1")
	n = h.start("n1")
	h.flows(n)
	n.until("/rest/v1/orders?select=id", `{"id":2}`)
	n.until("/sluice/v1/connectors/shop/health", `"ok"`)
	n.until("/connectors/crm/status", "STOPPED")
	n.call("PUT", "/connectors/crm/resume", "", http.StatusAccepted)
	n.until("/sluice/v1/connectors/crm/health", `"ok"`)
	note(`{"event_version":3}`)
	if _, err := backup.Run(t.Context(), lake, destination, nil); err == nil || !strings.Contains(err.Error(), "has been started on it") {
		t.Errorf("a backup into the restored lake: %v", err)
	}
}

func TestARestoreAtAnotherAddressStopsWhatWouldDisturbTheOriginal(t *testing.T) {
	t.Parallel()
	h := newHosts(t, "n1")
	ownLake := "file://" + t.TempDir()
	n := h.start("n1", "lake.allowed", "file:///")
	n.createSink("shop", "orders")
	_, err := n.coord.Create(t.Context(), "db", map[string]string{
		"connector.class":   "PostgresSource",
		"topic.prefix":      "db",
		"database.hostname": "127.0.0.1",
		"database.port":     fmt.Sprint(ports.Free(t)),
		"database.user":     "app",
		"database.dbname":   "db",
	}, cluster.TargetRunning)

	h.must(err)
	_, err = n.coord.Create(t.Context(), "signals", map[string]string{
		"connector.class":                       "LakehouseSink",
		"topics":                                "crm.public.users",
		"debezium.topic.prefix":                 "crm",
		"debezium.connector.class":              "io.debezium.connector.postgresql.PostgresConnector",
		"debezium.signal.kafka.topic":           "signals",
		"debezium.notification.sink.topic.name": "notifications",
	}, cluster.TargetRunning)

	h.must(err)
	n.createSink("apart", "items", "lake.url", ownLake)
	h.flows(n)
	proc.Eventually(t, time.Minute, "the connectors are saved", func() (bool, string) {
		saved, _ := os.ReadFile(filepath.Join(h.lake, "_sluice/clusters", n.coord.ClusterID()+".json"))
		return strings.Contains(string(saved), ownLake), string(saved)
	})

	copyLake := func(from, to string) string {
		h.must(os.RemoveAll(to))
		h.must(os.Mkdir(to, 0o700))
		expect.Must(backup.Run(t.Context(), expect.Must(file.Open(from)), expect.Must(file.Open(to)), nil))
		return to
	}
	original := h.lake
	backup := copyLake(copyLake(original, t.TempDir()), t.TempDir())

	for _, c := range []struct{ lake, resume, want string }{
		{original, "false", "RUNNING"},
		{t.TempDir(), "true", "RUNNING"},
		{t.TempDir(), "false", "STOPPED"},
	} {
		h.wipe("n1")
		h.lake = copyLake(backup, c.lake)
		n = h.start("n1", "lake.allowed", "file:///", "restore.resume", c.resume)
		h.flows(n)
		for _, name := range []string{"apart", "db", "signals"} {
			n.until("/connectors/"+name+"/status", `"connector":{"state":"`+c.want)
		}
	}

	n.createSink("later", "other") // Saving the record must not clear the notices.
	for _, name := range []string{"apart", "db"} {
		expect.Contains(t, n.until("/sluice/v1/connectors/"+name+"/health", `"attention"`), "sluice connector resume "+name)
		n.until("/sluice/v1/connectors/"+name+"/notices", "restored at another address")
	}

	n.call("PUT", "/connectors/apart/resume", "", http.StatusAccepted)
	n.until("/sluice/v1/connectors/apart/health", `"ok"`)
	expect.Contains(t, n.call("GET", "/sluice/v1/connectors/db/notices", "", http.StatusOK), "restored at another address")
}
