package api

import (
	"encoding/json"
	"maps"
	"strings"
	"testing"
)

// TestStrictClients imitates the decoders that are known to break.
func TestStrictClients(t *testing.T) {
	t.Parallel()
	w := newWorld(t, nil)
	w.run([]step{{do: "POST /connectors", body: create("a"), status: 201}, {do: "GET /connectors", status: 200}})
	var status struct {
		Connector map[string]string `json:"connector"` // go-kafka-connect
	}
	if err := json.Unmarshal(w.send("GET", "/connectors/a/status", "", "").Body.Bytes(), &status); err != nil {
		t.Error(err)
	}

	var loggers map[string]map[string]string // Strimzi; null is an empty string there
	if err := json.Unmarshal(w.send("GET", "/admin/loggers", "", "").Body.Bytes(), &loggers); err != nil {
		t.Error(err)
	}

	var defs []struct {
		Type       string              `json:"type"`
		Importance string              `json:"importance"`
		Width      string              `json:"width"`
		Order      *int                `json:"order"`
		InGroup    *int                `json:"order_in_group"`
		Dependents []map[string]string `json:"dependents"` // connectctl
	}

	for _, p := range w.server.Registry.Plugins(false) {
		if err := json.Unmarshal(w.send("GET", "/connector-plugins/"+escapeSegment(p.Class)+"/config", "", "").Body.Bytes(), &defs); err != nil {
			t.Fatal(err)
		}

		for _, d := range defs {
			if !strings.Contains(" BOOLEAN STRING INT SHORT LONG DOUBLE LIST CLASS PASSWORD ", " "+d.Type+" ") ||
				!strings.Contains(" HIGH MEDIUM LOW ", " "+d.Importance+" ") ||
				!strings.Contains(" NONE SHORT MEDIUM LONG ", " "+d.Width+" ") || d.Order == nil || d.InGroup == nil || d.Dependents == nil {
				t.Errorf("%s: %+v", p.Class, d)
			}
		}
	}

	// Strimzi requires GET /config to return exactly what it has sent, including references.
	want := map[string]string{"connector.class": "LakehouseSink", "topics": "orders", "name": "a", "note": "${vault:x}", "tasks.max": " 2"}
	b, err := json.Marshal(want)
	if err != nil {
		t.Fatal(err)
	}

	w.run([]step{{do: "PUT /connectors/a/config", body: string(b), status: 200}})
	var got map[string]string
	if err := json.Unmarshal(w.send("GET", "/connectors/a/config", "", "").Body.Bytes(), &got); err != nil {
		t.Fatal(err)
	}
	if !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}

	w.run([]step{{
		do:     "PATCH /connectors/a/config",
		body:   `{"lake.url":"s3://${env:BUCKET_OF_NOBODY}/x"}`,
		status: 400,
		want:   "BUCKET_OF_NOBODY is not set on this node",
	}})
}

// TestNPMClient sends the requests of the npm package kafka-connect-client.
func TestNPMClient(t *testing.T) {
	t.Parallel()
	accept := "Accept: application/json, text/plain, */*"
	form := accept + "\nContent-Type: application/x-www-form-urlencoded\nContent-Length: 0"
	newWorld(t, nil).run([]step{
		{do: "POST /connectors", body: create("npm"), header: accept, status: 201},
		{do: "GET /connectors?expand%5B%5D=status&expand%5B%5D=info", header: accept, status: 200, want: `=["npm"]`},
		{do: "POST /connectors/npm/restart", body: `{"params":{"includeTasks":true,"onlyFailed":true}}`, header: accept, status: 204},
		{do: "PUT /connectors/npm/pause", header: form, status: 202},
		{do: "PUT /connectors/npm/resume", header: form, status: 202},
		{do: "POST /connectors/npm/tasks/0/restart", header: form, status: 204},
		{do: "PUT /connectors/npm/topics/reset", header: form, status: 202},
		{do: "GET /connectors/npm/topics", header: accept, status: 200, want: `={"npm":{"topics":[]}}`},
		{do: "PUT /connectors/npm/stop", header: form, status: 204},
		{do: "PATCH /connectors/npm/offsets", body: `{"offsets":[]}`, header: accept, status: 400},
		{do: "DELETE /connectors/npm/offsets", header: accept, status: 200},
		{do: "DELETE /connectors/npm", header: accept, status: 204},
	})
}
