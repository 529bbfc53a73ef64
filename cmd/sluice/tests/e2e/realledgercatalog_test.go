//go:build real

package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"sluice.io/sluice/cmd/sluice/database"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/engines"
	"sluice.io/sluice/internal/testkit/proc"
)

// ledgerCatalog is Iceberg's REST server, behind a proxy that watches the commits to the tables of a ledger.
type ledgerCatalog struct {
	t             *testing.T
	ledger        *ledger
	url, proxyURL string
	proxy         *httputil.ReverseProxy
	reader        *engines.Engine

	// committing is held during a commit, and while the tables are read one after the other.
	committing sync.Mutex
	// together counts the accepted transactions that have moved all tables of the ledger to a state. checked is its value at the last check.
	together atomic.Int64
	checked  int64
}

// testPublishedTransactions checks that a sink with states moves its tables in one commit to Iceberg's REST server at a URL.
func testPublishedTransactions(t *testing.T, n *node, catalogURL string, reader *engines.Engine) {
	const db = "bank"
	s := startSourcePostgres(t)
	source, err := database.FromURL(s.create(t, db), func(string) string { return "" })
	if err != nil {
		t.Fatal(err)
	}

	transfers := startLedger(t, s, db, n)
	catalog := startLedgerCatalog(t, transfers, catalogURL, reader)
	source.Config["table.include.list"] = `public\.(` + strings.Join(ledgerTables, "|") + ")"
	source.Config["topic.creation.default.replication.factor"] = "1"
	n.put(t, db, source.Config)
	n.put(t, transfers.sink, map[string]string{
		"connector.class":     "LakehouseSink",
		"topics.regex":        db + `\..+`,
		"commit.interval.ms":  "250",
		"transactions.source": db,
		"catalog.url":         "iceberg+" + catalog.proxyURL,
		"catalog.interval":    "500ms",
	})

	catalog.check()
	catalog.check()
	for _, name := range []string{transfers.sink, db} {
		n.call(t, "PUT", "/connectors/"+name+"/stop", nil)
	}
}

func startLedgerCatalog(t *testing.T, l *ledger, catalogURL string, reader *engines.Engine) *ledgerCatalog {
	c := &ledgerCatalog{t: t, ledger: l, reader: reader, url: catalogURL, checked: 1} // The first state may precede all transfers.
	target, err := url.Parse(c.url)
	if err != nil {
		t.Fatal(err)
	}

	c.proxy = httputil.NewSingleHostReverseProxy(target)
	server := httptest.NewServer(c)
	t.Cleanup(server.Close)
	c.proxyURL = server.URL
	return c
}

func (c *ledgerCatalog) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodPost {
		c.proxy.ServeHTTP(w, r)
		return
	}
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return // The node was killed.
	}

	// The commit of a node that is killed must also end before the tables are read.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), time.Minute)
	defer cancel()

	r = r.WithContext(ctx)
	r.Body = io.NopCloser(bytes.NewReader(body))
	answer := httptest.NewRecorder()
	c.committing.Lock()
	c.proxy.ServeHTTP(answer, r)
	if strings.HasSuffix(r.URL.Path, "/transactions/commit") && answer.Code == http.StatusNoContent && c.movesLedger(body) {
		c.together.Add(1)
	}
	c.committing.Unlock()
	w.WriteHeader(answer.Code)
	_, _ = answer.Body.WriteTo(w) // The node may be gone.
}

// movesLedger reports whether a transaction adds the snapshot of a state to each table of the ledger.
func (c *ledgerCatalog) movesLedger(body []byte) bool {
	var transaction struct {
		Changes []struct {
			Identifier struct{ Name string }
			Updates    json.RawMessage
		} `json:"table-changes"`
	}
	if err := json.Unmarshal(body, &transaction); err != nil {
		c.t.Error(err)
	}

	moved := map[string]bool{}
	for _, change := range transaction.Changes {
		moved[change.Identifier.Name] = bytes.Contains(change.Updates, []byte("sluice.whole-transactions"))
	}
	for _, path := range c.ledger.paths() {
		if !moved[lakeformat.CatalogNameOf(path).Table] {
			return false
		}
	}

	return true
}

// check waits for another transaction with all tables, and then checks that PyIceberg reads no part of a transfer.
func (c *ledgerCatalog) check() {
	t := c.t
	proc.Eventually(t, waitTimeout, "one commit moves all tables of the ledger", func() (bool, string) {
		return c.together.Load() > c.checked, fmt.Sprint(c.together.Load(), " such commits")
	})
	c.committing.Lock()
	defer c.committing.Unlock()

	c.checked = c.together.Load()
	var accounts, used, total int
	for _, path := range c.ledger.paths() {
		rows, err := published{catalog: c.url, path: path}.read(c.reader)
		if err != nil {
			t.Fatalf("%s: %v", path, err)
		}

		for _, row := range rows {
			var account struct{ N int }
			if err := json.Unmarshal([]byte(row), &account); err != nil {
				t.Fatalf("%s: %v", row, err)
			}
			accounts++
			total += account.N
			if account.N != 0 {
				used++
			}
		}
	}

	if accounts != len(ledgerTables)*ledgerAccounts || used == 0 || total != 0 {
		t.Errorf("the catalog has %d accounts, of which %d are not empty, with the total %d", accounts, used, total)
	}
	t.Logf("%d commits have moved all tables of the ledger", c.checked)
}
