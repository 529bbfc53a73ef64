package api

import (
	"bufio"
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/api/access"
	"sluice.io/sluice/api/events"
	"sluice.io/sluice/api/events/rpc"
	"sluice.io/sluice/api/query"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/sql"
)

// guardOf returns a guard for callers whose tokens are their names, and a function that replaces its files.
func guardOf(t *testing.T, names, rules string) (*access.Guard, func(names, rules string)) {
	t.Helper()
	c := access.Config{Tokens: filepath.Join(t.TempDir(), "tokens"), Rules: filepath.Join(t.TempDir(), "rules"), LookAgain: time.Millisecond}
	write := func(names, rules string) {
		tokens := ""
		for n := range strings.FieldsSeq(names) {
			tokens += n + ":" + access.HashToken(n) + "\n"
		}
		if err := errors.Join(os.WriteFile(c.Tokens, []byte(tokens), 0o600), os.WriteFile(c.Rules, []byte(rules), 0o600)); err != nil {
			t.Fatal(err)
		}
	}

	write(names, rules)
	g, err := access.New(c)
	if err != nil {
		t.Fatal(err)
	}
	return g, write
}

const subscribe = rpc.Prefix + "Subscribe"

// subscription is the body of a Subscribe in the protocol of Connect.
const subscription = "\x00\x00\x00\x00\x0f" + `{"store":"crm"}`

func TestStreamsEndWithTheirRights(t *testing.T) {
	t.Parallel()
	w := newWorld(t, nil)
	g, change := guardOf(t, "gone demoted stays", "roles: {reader: ['*']}\ndata: {events/*: ['*']}")
	w.server.Protect(g, nil)
	store := onDemandStore{notify: make(chan string)}
	w.server.Events(events.Options{Store: store})
	server := httptest.NewServer(w.server)
	defer server.Close()

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()

	open := func(who, method, path, body, header, value string) io.Reader {
		r, _ := http.NewRequestWithContext(ctx, method, server.URL+path, strings.NewReader(body))
		r.Header.Set("Authorization", "Bearer "+who)
		r.Header.Set(header, value)
		resp, err := http.DefaultClient.Do(r)
		if err != nil || resp.StatusCode != http.StatusOK {
			t.Fatal(path, resp, err)
		}
		t.Cleanup(func() { resp.Body.Close() })
		return resp.Body
	}

	const follow = events.Prefix + "crm/events?follow=true"
	var ending []io.Reader
	for _, who := range []string{"gone", "demoted"} {
		ending = append(ending, open(who, "GET", follow, "", "Accept", "*/*"),
			open(who, "POST", subscribe, subscription, "Content-Type", "application/connect+json"),
			open(who, "GET", "/sluice/v1/watch", "", "Accept", "text/event-stream"))
	}

	stays := open("stays", "GET", follow, "", "Accept", "*/*")
	change("demoted stays", "roles: {reader: [gone, stays]}\ndata: {events/*: [gone, stays]}")
	for i, body := range ending {
		if _, err := io.ReadAll(body); err != nil {
			t.Fatalf("stream %d: %v", i, err)
		}
	}

	store.notify <- "Moved"
	if line, err := bufio.NewReader(stays).ReadString('\n'); !strings.Contains(line, "Moved") {
		t.Errorf("the caller who stays gets %q, %v", line, err)
	}
}

func TestRefusalsAreAudited(t *testing.T) {
	t.Parallel()
	w := newWorld(t, nil)
	g, _ := guardOf(t, "works", "roles: {operator: [works]}")
	var audit strings.Builder
	w.server.Protect(g, slog.New(slog.NewTextHandler(&audit, nil)))
	w.server.Queries(query.Options{
		Catalog: sql.Lake{Bucket: mem.New("lake")},
		Tables:  func(context.Context) ([]string, error) { return []string{"gold/closed"}, nil },
	})

	w.server.Events(events.Options{Store: onDemandStore{}})
	w.server.Explain(Explainer{})

	for _, c := range []struct{ do, body, header, reason string }{
		{"POST /sluice/v1/sql", `{"sql": "SHOW TABLES"}`, "", ""},
		{"POST /sluice/v1/sql", `{"sql": "SELECT * FROM gold.closed"}`, "", "gold/closed"},
		{"GET /rest/v1/closed", "", "", "gold/closed"},
		{"POST /graphql", `{"query": "{ closed { n } }"}`, "", "gold/closed"},
		{"GET /sluice/v1/tables/silver%2Ft/why", "", "", "silver/t"},
		{"GET " + events.Prefix + "crm/events", "", "", "events/crm"},
		{"POST " + subscribe, subscription, "Content-Type: application/connect+json", "events/crm"},
		{"PUT /connectors/g/config", `{"connector.class": "LakehouseGold", "gold.query": "SELECT a FROM silver.t"}`, "", "silver/t"},
		{"POST /connectors/g/restart", "", "Origin: https://other.example", "other.example"},
	} {
		audit.Reset()
		method, path, _ := strings.Cut(c.do, " ")
		w.send(method, path, c.body, "Authorization: Bearer works\n"+c.header)
		got := audit.String()
		if (c.reason == "" && got != "") || (c.reason != "" && (strings.Count(got, "msg=refused") != 1 || !strings.Contains(got, c.reason))) {
			t.Errorf("%s %s: the audit log has %q", c.do, c.body, got)
		}
	}
}

// secretLake has its tables in a lake that connectors name by a reference.
type secretLake struct{ Lake }

func (secretLake) SelectTables(context.Context, apitypes.TableFilter) ([]Table, error) {
	return []Table{{Path: "silver/t", Lake: "s3://hush/lake"}}, nil
}

func (secretLake) Page(_ context.Context, lake, path string) (TablePage, error) {
	if lake != "s3://hush/lake" || path != "t" {
		return TablePage{}, cluster.Errorf(cluster.ErrNotFound, "there is no table %s in %s", path, lake)
	}
	return TablePage{Lake: lake}, nil
}

func TestReadersSeeNoRowsAndNoLakes(t *testing.T) {
	t.Parallel()
	const trace = "record orders-0-7 is a dead letter, and errors.tolerance is none: hush is no number"
	var id cluster.TaskID
	w := newWorld(t, func(o *Options) {
		o.Lake = secretLake{o.Lake}
		o.Defaults.Secrets.Lookup = func(string) (string, bool) { return "hush", true }
		o.Stats = func() any { return map[string]any{"Tasks": []any{map[string]string{"Trace": trace}}} }
		o.Figures = func(context.Context, string) []cluster.TaskFigures {
			return []cluster.TaskFigures{{ID: id, DeadLetters: 1, Reason: "hush"}}
		}
	})

	g, _ := guardOf(t, "looks works granted", "roles: {reader: ['*'], operator: [works]}\ndata: {silver/*: [looks], bronze/*: [granted]}")
	w.server.Protect(g, nil)
	const lake, registry = "s3://${env:BUCKET}/lake/?region=x", "value.converter.schema.registry.url"
	if _, err := w.cluster.Create(t.Context(), "c", map[string]string{
		"name":            "c",
		"connector.class": "LakehouseSink",
		"topics":          "orders",
		"lake.url":        lake,
		registry:          "http://u:hush@r.test",
	}, cluster.TargetRunning); err != nil {
		t.Fatal(err)
	}

	w.cluster.settle()
	task := &w.cluster.connectors["c"].state.Tasks[0]
	id, task.State, task.Trace = task.ID, cluster.Failed, trace
	w.server.Timeout = 300 * time.Millisecond // it ends the board's stream
	page := "?lake=" + url.QueryEscape(lake)

	for path, granted := range map[string]bool{
		"/connectors/c/status":                     true,
		"/connectors/c/tasks/0/status":             true,
		"/connectors?expand=status":                true,
		"/sluice/v1/connectors":                    true,
		"/sluice/v1/connectors/c/tasks":            true,
		"/sluice/v1/connectors/c/health":           true,
		"/sluice/v1/stats":                         true,
		"/sluice/v1/watch?of=connector,task,place": true,
		"/sluice/v1/tables":                        false,
		"/connectors/c/config":                     false,
	} {
		for who, sees := range map[string]bool{"looks": false, "granted": granted, "works": true} {
			if r := sent(w.server, "GET", path, who); r.Code != http.StatusOK || strings.Contains(r.Body.String(), "hush") != sees {
				t.Errorf("%s gets of %s: %d %s", who, path, r.Code, r.Body)
			}
		}
	}

	for path, want := range map[string]string{
		"/connectors/c/status":          "record orders-0-7 is a dead letter",
		"/sluice/v1/tables/t" + page:    `"lake":"` + lake,
		"/sluice/v1/tables/none" + page: "no table none in " + lake,
	} {
		if got := sent(w.server, "GET", path, "looks").Body.String(); !strings.Contains(got, want) {
			t.Errorf("%s: %s", path, got)
		}
	}

	w.server.Timeout = time.Minute
	r := w.send("PATCH", "/connectors/c/config", `{"`+registry+`": "http://[hidden]@r.test"}`, "Authorization: Bearer works")
	if !strings.Contains(r.Body.String(), "u:hush@") {
		t.Errorf("a URL that is saved as it was shown: %d %s", r.Code, r.Body)
	}
}

func TestBrowsersOnAnOpenNode(t *testing.T) {
	t.Parallel()
	w := newWorld(t, func(o *Options) { o.Hosts, o.AllowOrigin = []string{"Lake.example"}, "https://ui.example" })
	w.server.Queries(query.Options{Catalog: sql.Lake{Bucket: mem.New("lake")}, May: query.OwnMachine(":8083")})

	const browser, change, ask = "Accept-Language: en\n", "DELETE /connectors/none", "GET /sluice/v1/sql?sql=SELECT+1"
	for _, c := range []struct {
		do, host, header string
		refused          bool
	}{
		{change, "localhost:8083", browser, false}, {change, "127.0.0.1:8083", browser, false}, {change, "[::1]", browser, false},
		{change, "lake.example:80", browser, false}, {change, "alias.example", "", false}, {"GET /healthz", "other.example", browser, false},
		{change, "proxy.example", "X-Forwarded-Proto: https\nSec-Fetch-Site: same-origin\nOrigin: https://proxy.example", false},
		{change, "other.example", "Origin: http://other.example", true},
		{change, "localhost.other.example", browser + "X-Forwarded-Proto: https\nX-Requested-With: sluice", true},
		{"GET /connectors", "other.example", "User-Agent: Mozilla/5.0", true},

		{ask, "localhost:8083", "", false}, {ask, "[::1]:8083", "Sec-Fetch-Site: none", false},
		{ask, "localhost", "Sec-Fetch-Site: cross-site\nOrigin: https://ui.example", false},
		{ask, "localhost", "Sec-Fetch-Site: cross-site\nSec-Fetch-User: ?1\nSec-Fetch-Dest: document", false},
		{ask, "localhost", "Referer: http://localhost/sql", false},
		{ask, "localhost", "Sec-Fetch-Site: cross-site", true}, {ask, "localhost", "Sec-Fetch-Site: same-site", true},
		{ask, "localhost", "Origin: null", true}, {ask, "localhost", "Referer: http://other.example/", true},
		{ask, "other.example", "", true}, {ask, "localhost", "X-Forwarded-For: 192.0.2.1", true}, {ask, "localhost", "Via: 1.1 p", true},
	} {
		method, path, _ := strings.Cut(c.do, " ")
		r := httptest.NewRequest(method, path, nil)
		r.Host, r.RemoteAddr = c.host, "127.0.0.1:5"
		for line := range strings.Lines(c.header) {
			name, value, _ := strings.Cut(strings.TrimSpace(line), ": ")
			r.Header.Set(name, value)
		}

		got := httptest.NewRecorder()
		w.server.ServeHTTP(got, r)
		if (got.Code == http.StatusForbidden) != c.refused {
			t.Errorf("%+v: %d %s", c, got.Code, got.Body)
		}
	}
}
