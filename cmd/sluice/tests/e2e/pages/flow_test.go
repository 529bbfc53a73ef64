//go:build real && unix

package pages

import (
	"syscall"
	"testing"

	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/browser"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/s3"
)

// startStore starts object storage, and gives its credentials to the nodes that the test starts.
func startStore(t *testing.T) *s3.Server {
	t.Helper()
	store := s3.Start(t, "minio")
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	for name, value := range store.Env() {
		t.Setenv(name, value)
	}
	return store
}

func TestTheFlowShowsNoCountThatTheStoreHasNotGiven(t *testing.T) {
	store := startStore(t)
	br := broker.Start(t)
	br.Topic("orders", 2)
	br.Put(broker.Rec("orders", 0, cdctest.ID(1), cdctest.Event{After: cdctest.ID(1), LSN: 1}.String()))
	br.Put(broker.Rec("orders", 1, cdctest.ID(2), cdctest.Event{After: cdctest.ID(2), LSN: 2}.String()))

	base, start := cluster(t, br)
	node := start()
	up(t, base, node)

	const bronze = `.flow [aria-label=Bronze]`
	p := browser.Start(t).Open(t, base+"/console", browser.Look{})

	var status int
	p.Eval(t, `fetch("/connectors/shop/config", {method: "PUT", headers: {"Content-Type": "application/json"}, body: JSON.stringify(`+
		`{"connector.class": "LakehouseSink", topics: "orders", "lake.url": "`+store.URL("lake")+`"})}).then((answer) => answer.status)`, &status)
	expect.Equal(t, status, 201)

	p.Go(t, base+"/")
	p.Wait(t, says(bronze, "2 events"))

	// After a restart, only the store knows the count.
	expect.NoError(t, store.Signal(syscall.SIGSTOP))
	node.Kill()
	up(t, base, start())
	p.Go(t, base+"/")
	p.Wait(t, says(bronze, "orders")+" && !("+says(bronze, "event")+")")

	expect.NoError(t, store.Signal(syscall.SIGCONT))
	p.Wait(t, says(bronze, "2 events"))
}
