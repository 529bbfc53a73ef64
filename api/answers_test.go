package api

import (
	"encoding/json"
	"testing"

	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/ownership"
	"sluice.io/sluice/internal/restapi"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestANoticeIsShownWithAllItsFields(t *testing.T) {
	t.Parallel()

	n := notice.Notice{Key: notice.Key{Kind: "k", Table: "t", Subject: "s"}, Text: "why", Repair: "fix", Count: 1, FirstMs: 2, LastMs: 3}
	n.Dismissed = true
	expect.Equal(t, string(expect.Must(json.Marshal(showNotice(n)))),
		`{"kind":"k","table":"t","subject":"s","text":"why","repair":"fix","count":1,"first_ms":2,"last_ms":3,"dismissed":true}`)
	expect.Equal(t, showNotice(notice.Notice{Information: true}).Information, true)
}

func TestAMemberIsShownWithAllItsFields(t *testing.T) {
	t.Parallel()

	w := newWorld(t, nil)
	w.cluster.members = []ownership.Member{
		{ID: "a", PeerAddress: "peer", RESTAddress: "rest", Version: "1", Voter: true, Alive: true, Leader: true},
		{ID: "b", Alive: true, Draining: true},
		{ID: "c", Voter: true},
	}

	expect.Equal(t, w.server.members(), []restapi.Member{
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
		w.cluster.enter(name, map[string]string{"connector.class": class, key: "${env:" + name + "}"}, ownership.TargetStopped)
	}

	expect.Equal(t, w.server.secretLakes(t.Context()), map[string]string{"${env:DIR}": "/lake", "${env:URL}": "s3://bucket/lake"})
}
