package node

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/api/access"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/proc"
	"sluice.io/sluice/worker/deadletter"
)

// guardedNode starts a node whose callers have their names as tokens. ask returns the body of an answer.
func guardedNode(t *testing.T, brokers, rules string, more ...string) (n *testNode, ask func(who, method, path, body string) string) {
	t.Helper()
	dir, tokens := t.TempDir(), ""
	for _, name := range []string{"ops", "analyst", "letters"} {
		tokens += name + ":" + access.HashToken(name) + "\n"
	}

	for name, text := range map[string]string{"tokens": tokens, "rules": "roles: {admin: [ops], reader: ['*']}\n" + rules} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		more = append(more, "access."+name, filepath.Join(dir, name))
	}

	n = startNode(t, brokers, nil, more...)
	return n, func(who, method, path, body string) string {
		_, text, _, _ := n.send(method, path, body, "Authorization: Bearer "+who)
		return text
	}
}

func TestCallersOfSilverSeeOnlySilver(t *testing.T) {
	t.Parallel()
	for key, columns := range map[string]string{"silver.columns.include": "name", "silver.columns.exclude": "PAY,more"} {
		t.Run(key, func(t *testing.T) {
			t.Parallel()
			onlySilver(t, key, columns)
		})
	}
}

func onlySilver(t *testing.T, key, columns string) {
	br := broker.Start(t)
	br.Topic("t", 1)
	_, ask := guardedNode(t, br.Servers(), "data: {'*': [ops], silver/*: [analyst], "+deadletter.Path+": [letters]}")
	br.Put(broker.Rec("t", 0, `{"id":1}`,
		`{"op":"c","before":null,"after":{"id":1,"name":"Ana","pay":"hush","more":"hush"},"source":{"ts_ms":1,"table":"t"}}`))
	ask("ops", "PUT", "/connectors/c/config", object("connector.class", "LakehouseSink", "topics", "t", "cdc.format", "debezium",
		"commit.interval.ms", "50", key, columns, "errors.tolerance", "none"))
	sees := func(who, path, text string) {
		t.Helper()
		proc.Eventually(t, time.Minute, who+" sees "+text, func() (bool, string) {
			got := ask(who, "GET", path, "")
			return strings.Contains(got, text), got + ask("ops", "GET", "/connectors/c/status", "")
		})
	}

	const why = "/sluice/v1/tables/silver%2Ft/why?key=id%3D1"
	sees("ops", why, `"pay":"hush"`)
	if got := ask("analyst", "GET", why, ""); strings.Contains(got, "hush") || strings.Count(got, `"Ana"`) != 3 { // event, row and table
		t.Error(got)
	}
	br.Put(broker.Rec("t", 0, `{"id":2}`, `{"op":"hush","before":null,"after":{"id":2},"source":{"ts_ms":2,"table":"t"}}`))
	sees("letters", "/connectors/c/status", "FAILED")
	sees("letters", "/sluice/v1/connectors/c/letters", "hush")

	for _, path := range []string{"/connectors/c/status", "/sluice/v1/connectors", "/sluice/v1/connectors/c/letters", "/sluice/v1/stats",
		"/metrics", why} {
		if got := ask("analyst", "GET", path, ""); strings.Contains(got, "hush") {
			t.Errorf("%s: %s", path, got)
		}
	}

	ask("ops", "PUT", "/connectors/c/config?reveal=true", object("connector.class", "LakehouseSink", "topics", "other"))
	sees("analyst", why, "masks and filters are not known")

	ask("ops", "DELETE", "/connectors/c", "")
	sees("analyst", why, "masks and filters are not known")
}

func TestCredentialsOfTheNodeStayAtHome(t *testing.T) {
	t.Parallel()
	other, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()

	own := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "[]") }))
	t.Cleanup(own.Close)
	n, ask := guardedNode(t, broker.Start(t).Servers(), "", "value.converter", config.AvroConverter,
		"value.converter.schema.registry.url", own.URL, "value.converter.basic.auth.user.info", "u:hush")
	const key = "value.converter.schema.registry.url"
	elsewhere := map[string]string{"name": "c", "connector.class": "LakehouseSink", "topics": "t", key: "http://" + other.Addr().String()}
	got := ask("ops", "PUT", "/connector-plugins/LakehouseSink/config/validate", object("name", "c", "connector.class", "LakehouseSink",
		"topics", "t", key, elsewhere[key]))
	if !strings.Contains(got, "add "+other.Addr().String()+" to access.credentials.hosts") {
		t.Errorf("validate: %.300s", got)
	}

	_ = other.(*net.TCPListener).SetDeadline(time.Now().Add(10 * time.Millisecond))
	if c, err := other.Accept(); err == nil {
		c.Close()
		t.Error("the node has connected")
	}

	// A connector that an earlier release has accepted has a notice until it is changed.
	c, err := n.coord.Create(t.Context(), "c", map[string]string{"name": "c", "connector.class": "LakehouseSink", "topics": "t"},
		cluster.TargetStopped)
	if err != nil {
		t.Fatal(err)
	}
	old := c
	old.Config = elsewhere

	for i, c := range []cluster.Connector{old, c} {
		proc.Eventually(t, time.Minute, "the notice follows its cause", func() (bool, string) {
			n.noteStrays(c, n.defaults())
			got := ask("analyst", "GET", "/sluice/v1/connectors/c/notices", "")
			return strings.Contains(got, strayKind) == (i == 0), got
		})
	}
}

func TestEventsAreOffWithQueries(t *testing.T) {
	t.Parallel()
	_, ask := guardedNode(t, broker.Start(t).Servers(), "data: {'*': [ops]}", "query.enabled", "false")
	ask("ops", "PUT", "/connectors/crm/config", object("connector.class", "EventStore", "events.partitions", "1"))
	for _, path := range []string{"events", "events?follow=true", "customer/C1", "customer/C1/events"} {
		if got := ask("ops", "GET", "/sluice/v1/events/crm/"+path, ""); !strings.Contains(got, "query.enabled is false") {
			t.Errorf("%s: %s", path, got)
		}
	}
}

func TestConnectionsWithoutARequestEnd(t *testing.T) {
	t.Parallel()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	const timeout = 300 * time.Millisecond
	server := newServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { time.Sleep(3 * timeout) }), timeout, nil)
	go func() { _ = server.Serve(ln) }()
	defer server.Close()

	c, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()

	_ = c.SetDeadline(time.Now().Add(time.Minute))
	// The preface of HTTP/2, its settings, and the start of a frame with headers.
	_, _ = io.WriteString(c, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00\x00\x00\x10\x01")
	resp, err := http.Get("http://" + ln.Addr().String())
	if err != nil {
		t.Fatalf("a slow answer: %v", err)
	}

	resp.Body.Close()
	if _, err := io.ReadAll(c); err != nil {
		t.Errorf("the connection stays open: %v", err)
	}
}
