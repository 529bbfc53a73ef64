package api

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestANoticeIsShownWithAllItsFields(t *testing.T) {
	t.Parallel()

	n := notice.Notice{Kind: "k", Table: "t", Subject: "s", Text: "why", Repair: "fix", Count: 1, FirstMs: 2, LastMs: 3}
	n.Dismissed = true
	expect.Equal(t, string(expect.Must(json.Marshal(showNotice(n)))),
		`{"kind":"k","table":"t","subject":"s","text":"why","repair":"fix","count":1,"first_ms":2,"last_ms":3,"dismissed":true,`+
			`"title":"k"}`)
	expect.Equal(t, showNotice(notice.Notice{Kind: "file-missing"}).Title, "A file is missing")
	expect.Equal(t, showNotice(notice.Notice{Information: true}).Information, true)
}

func TestAMemberIsShownWithAllItsFields(t *testing.T) {
	t.Parallel()

	w := newWorld(t, nil)
	w.cluster.members = []cluster.Member{
		{ID: "a", PeerAddress: "peer", RESTAddress: "rest", Version: "1", Voter: true, Alive: true, Leader: true},
		{ID: "b", Alive: true, Draining: true},
		{ID: "c", Voter: true},
	}

	expect.Equal(t, w.server.members(), []apitypes.Member{
		{ID: "a", PeerAddress: "peer", RESTAddress: "rest", Version: "1", Voter: true, Alive: true, Leader: true},
		{ID: "b", Alive: true, Draining: true},
		{ID: "c", Voter: true},
	})
}

func TestAWarehouseInASecretIsALakeOnlyIfItIsAURL(t *testing.T) {
	t.Parallel()

	secrets := map[string]string{"DIR": "/lake", "URL": "s3://bucket/lake", "NAME": "main", "EMPTY": ""}
	w := newWorld(t, func(o *Options) {
		o.Defaults.Secrets.Lookup = func(name string) (string, bool) { return secrets[name], true }
	})
	guard, _ := guardOf(t, "looks", "roles: {reader: [looks]}")
	w.server.Protect(guard, nil)

	const class, warehouse = "org.apache.iceberg.connect.IcebergSinkConnector", "iceberg.catalog.warehouse"
	for name, key := range map[string]string{"DIR": "lake.url", "EMPTY": "lake.url", "URL": warehouse, "NAME": warehouse} {
		w.cluster.enter(name, map[string]string{"connector.class": class, key: "${env:" + name + "}"}, cluster.TargetStopped)
	}

	expect.Equal(t, w.server.secretLakes(t.Context()), map[string]string{"${env:DIR}": "/lake", "${env:URL}": "s3://bucket/lake"})
}

func TestTheTroubleOfAConnectorIsItsFirstFailureOrElseItsFirstWait(t *testing.T) {
	t.Parallel()

	for states, want := range map[string]string{"RUNNING RUNNING": "task 0", "RUNNING FAILED FAILED RUNNING": "task 1"} {
		var tasks []ownTask
		for i, state := range strings.Fields(states) {
			tasks = append(tasks, ownTask{State: state, Trace: fmt.Sprint("task ", i)})
		}
		expect.Equal(t, summary(cluster.Connector{}, cluster.ConnectorStatus{}, tasks).Trouble, want, states)
	}
}

func TestATroubleNamesItsTopicsUnlessAllHaveIt(t *testing.T) {
	t.Parallel()

	for troubled, want := range map[string]string{"b": "b: bad", "bc": "b and 1 more: bad", "abc": "bad"} {
		tasks := []ownTask{{Kind: "table", Table: "silver/a"}}
		for _, topic := range []string{"a", "b", "b", "c"} {
			task := ownTask{Kind: "partitions", Topic: topic}
			if strings.Contains(troubled, topic) {
				task.Trace = "bad"
				task.Health = "attention"
			}
			tasks = append(tasks, task)
		}

		expect.Equal(t, summary(cluster.Connector{}, cluster.ConnectorStatus{}, tasks).Trouble, want)
	}
}

func TestALocationEscapesNoLettersOrDigits(t *testing.T) {
	t.Parallel()
	expect.Equal(t, escapeSegment("azAZ09/[`{;é"), "azAZ09%2F%5B%60%7B%3B%C3%A9")
}

// continuingLake has one topic that was recreated, and one that is missing.
type continuingLake struct{ Lake }

func (continuingLake) ContinueOffsets(context.Context, cluster.Connector) (continued, missing []string, err error) {
	return []string{"new"}, []string{"gone"}, nil
}

func TestContinuingNamesTheRecreatedAndTheMissingTopics(t *testing.T) {
	t.Parallel()

	w := newWorld(t, func(o *Options) { o.Lake = continuingLake{o.Lake} })
	w.cluster.enter("shop", map[string]string{"connector.class": "LakehouseSink", "topics": "new,gone"}, cluster.TargetStopped)

	answer := w.send("POST", "/sluice/v1/connectors/shop/offsets/continue", "", "").Body.String()
	expect.Contains(t, answer, "at the start of new. The broker does not have gone")
	expect.Contains(t, answer, `"continued":["new"],"missing":["gone"]`)
}
