package api

import (
	"context"
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
)

// lakeWithLetters has two open dead letters for each connector.
type lakeWithLetters struct{ Lake }

func (lakeWithLetters) CountLetters(context.Context, cluster.Connector) (apitypes.DeadLetterCount,
	map[cluster.TaskID]apitypes.DeadLetterCount) {
	return apitypes.DeadLetterCount{Open: 2, Reason: "<b>no key</b>\nat"}, nil
}

// TestBoard checks the events that pages get about connectors, tasks and nodes.
func TestBoard(t *testing.T) {
	t.Parallel()
	s, fake, _ := newTestServer(t, func(o *Options) {
		o.Lake = lakeWithLetters{o.Lake}
		o.Figures = func(context.Context, string) []cluster.TaskFigures {
			return []cluster.TaskFigures{
				{
					ID:           cluster.TaskID{Connector: "a/b", Kind: cluster.PartitionTask, Topic: "orders"},
					Lag:          7,
					LastCommitMs: 1000,
				},
			}
		}
	})

	for name, topics := range map[string]string{"a/b": "orders", "stuck": "poisoned"} {
		conf := map[string]string{"connector.class": "LakehouseSink", "topics": topics, "tasks.max": "2"}
		if _, err := fake.Create(t.Context(), name, conf, cluster.TargetRunning); err != nil {
			t.Fatal(err)
		}
	}

	fake.settle()
	got := map[string]string{}
	for _, e := range s.entries(t.Context()) {
		text, err := json.Marshal(e.Value)
		if err != nil {
			t.Fatal(err)
		}
		got[e.Kind+"/"+e.Key] = string(text)
	}

	for id, wants := range map[string][]string{
		"connector/a%2Fb": {`"name":"a/b"`, `"lag":7`, `"newest_ms":1000`, `"dead_letters":2`, `"class":"LakehouseSink"`,
			`"dead_letter_reason":"\u003cb\u003eno key\u003c/b\u003e"`},
		"connector/stuck":   {`"failed":1`, `"trouble":"org.apache.kafka.connect.errors.ConnectException: Tolerance exceeded in error handler"`},
		"task/stuck/0":      {`"trace":"org.apache.kafka.connect.errors.ConnectException: Tolerance exceeded in error handler\n\tat here"`},
		"place/a%2Fb/0":     {`"connector":"a/b"`, `"topic":"orders"`, `"node":"n1"`},
		"place/a%2Fb/1":     {`"node":"n2"`},
		"node/n1":           {`"leader":true`, `"tasks":2`},
		"connector/missing": nil,
	} {
		for _, want := range wants {
			if !strings.Contains(got[id], want) {
				t.Errorf("%s is %s, without %s", id, got[id], want)
			}
		}
	}

	if strings.Contains(got["place/a%2Fb/0"], "lag") {
		t.Error("the map changes with each record: ", got["place/a%2Fb/0"])
	}
}

func TestConsoleRoutes(t *testing.T) {
	t.Parallel()
	const password, validate = "consumer.override.ssl.key.password", "/connector-plugins/LakehouseSink/config/validate"
	w := newWorld(t, nil)
	w.run([]step{
		{do: "POST /connectors", body: create("a", password, "hush"), status: 201},
		{do: "GET /sluice/v1/caller", status: 200, want: `"role":"admin"`},
		{do: "GET /connectors/a/config?secrets=hidden", status: 200, want: `"consumer.override.ssl.key.password":"[hidden]"`},
		{do: "PUT /connectors/a/config", body: sinkConfig(password, "[hidden]"), status: 400, want: "placeholder of a hidden secret"},
		{
			do:     "PUT " + validate + "?connector=a&reach=false",
			body:   sinkConfig("name", "a", password, "[hidden]"),
			status: 200,
			want:   `"error_count":0`,
		},
		{do: "PUT " + validate + "?warnings=true", body: sinkConfig("name", "a", "owner", "ana"), status: 200, want: "owner is not a key of"},
		{
			do:     "POST /sluice/v1/documents",
			body:   `{"text":"name=b\ntopics = x\\:y\n"}`,
			status: 200,
			want:   `=[{"name":"b","config":{"name":"b","topics":"x:y"}}]`,
		},
		{do: "POST /sluice/v1/documents", body: `{"text":"{ not"}`, status: 400, want: "line 1"},
		{do: "GET /connectors/a/partitions", status: 404},
		{do: "GET /sluice/v1/connectors/a/partitions", status: 200, want: `=[]`},
		{do: "GET /sluice/v1/connectors/nobody/partitions", status: 404},
		{do: "GET /sluice/v1/tables/silver%2F%3Cb%3E", status: 200, want: `"path":"silver/<b>"`},
		{do: "GET /sluice/v1/tables/silver%2Fnone?lake=s3://other", status: 404},
		{do: "GET /sluice/v1/tables/silver%2Fnone?optional=true", status: 200, want: "="},
		{do: "POST /sluice/v1/connectors/a/rebuild?table=silver/orders", status: 202, want: `={"message":"The table is being rebuilt."}`},
		{do: "POST /sluice/v1/connectors/a/rebuild?table=silver/other", status: 400, want: "writes no table"},
		{do: "POST /sluice/v1/connectors/a/rebuild", status: 400, want: "?table="},
	})
}

func TestCallerKnowsTheirRole(t *testing.T) {
	t.Parallel()
	s := protected(t, new(strings.Builder))
	if w := sent(s, http.MethodGet, "/sluice/v1/caller", "works"); w.Body.String() != `{"known":true,"name":"works","role":"operator"}` {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}
