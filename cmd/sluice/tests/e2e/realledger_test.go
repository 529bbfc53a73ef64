//go:build real

package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"sluice.io/sluice/internal/lake/consistent"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/testkit/proc"
)

// A ledger has three tables of accounts. Transfers move amounts within and between them, so all amounts together are always 0.
var ledgerTables = []string{"checking", "savings", "fees"}

const ledgerAccounts = 40

// posting changes the amount of one account.
type posting struct {
	table           string
	account, amount int
}

// randomTransfer returns postings whose amounts add up to 0, as do no first few of them.
func randomTransfer(r *rand.Rand) (postings []posting) {
	total := 0
	for _, i := range r.Perm(len(ledgerTables) + 1) {
		amount := 1 + r.IntN(99)
		postings = append(postings, posting{ledgerTables[i%len(ledgerTables)], r.IntN(ledgerAccounts), amount})
		total += amount
	}
	postings[0].amount -= total
	return postings
}

func (s *sqlServer) createLedger(t *testing.T, db string) {
	var accounts []string
	for id := range ledgerAccounts {
		accounts = append(accounts, fmt.Sprintf("(%d, 0)", id))
	}
	for _, table := range ledgerTables {
		s.exec(t, db, fmt.Sprintf("CREATE TABLE %s (id int PRIMARY KEY, n bigint); INSERT INTO %[1]s VALUES %s;", table,
			strings.Join(accounts, ",")))
	}
}

func (s *sqlServer) transfer(_ context.Context, db string, r *rand.Rand) error {
	var script strings.Builder
	for range 5 {
		script.WriteString("BEGIN;")
		for _, p := range randomTransfer(r) {
			fmt.Fprintf(&script, "UPDATE %s SET n = n + %d WHERE id = %d;", p.table, p.amount, p.account)
		}
		script.WriteString("COMMIT;")
	}

	if out, err := s.try(db, script.String()); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

func (s mongoServer) createLedger(t *testing.T, db string) {
	var accounts []bson.M
	for id := range ledgerAccounts {
		accounts = append(accounts, bson.M{"_id": id, "id": id, "n": 0})
	}

	for _, table := range ledgerTables {
		s.Run(t, db, `{"create": "`+table+`", "changeStreamPreAndPostImages": {"enabled": true}}`)
		if _, err := s.Client.Database(db).Collection(table).InsertMany(t.Context(), accounts); err != nil {
			t.Fatal(err)
		}
	}
}

func (s mongoServer) transfer(ctx context.Context, db string, r *rand.Rand) error {
	session, err := s.Client.StartSession()
	if err != nil {
		return err
	}
	defer session.EndSession(ctx)

	postings := randomTransfer(r)
	_, err = session.WithTransaction(ctx, func(ctx context.Context) (any, error) {
		for _, p := range postings {
			add := bson.M{"$inc": bson.M{"n": p.amount}}
			if _, err := s.Client.Database(db).Collection(p.table).UpdateByID(ctx, p.account, add); err != nil {
				return nil, err
			}
		}
		return nil, nil
	})
	return err
}

// ledger makes transfers in a database, and checks that no reader of the lake sees a part of one.
type ledger struct {
	t            *testing.T
	sink, prefix string       // prefix is what the names of its silver tables begin with
	whole        atomic.Int64 // counts the answers that came from a state
	stop         func()
}

// startLedger creates the tables. Until stop is called, it makes transfers and asks the nodes for the total.
func startLedger(t *testing.T, s server, db string, nodes ...*node) *ledger {
	s.createLedger(t, db)
	l := &ledger{t: t, sink: db + "-lake", prefix: db + "." + s.schema(db) + "."}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	repeat := func(f func()) {
		running.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(150 * time.Millisecond) {
				f()
			}
		})
	}

	random := rand.New(rand.NewPCG(1, 0))
	repeat(func() {
		if err := s.transfer(context.Background(), db, random); err != nil {
			t.Errorf("a transfer has failed: %v", err)
		}
	})

	repeat(func() {
		total, state, err := totalOf(nodes[rand.IntN(len(nodes))], l.query(nil))
		if err != nil || state == "none" { // the node may be down, and the first copy has no state
			return
		}
		l.whole.Add(1)
		if total != "0" {
			t.Errorf("the total is %s in state %s", total, state)
		}
	})

	l.stop = sync.OnceFunc(func() {
		cancel()
		running.Wait()
	})
	t.Cleanup(l.stop)
	return l
}

func (l *ledger) paths() (paths []string) {
	for _, table := range ledgerTables {
		paths = append(paths, "silver/"+l.prefix+table)
	}
	return paths
}

// query returns the query for the total. If state is not nil, it names the versions of that.
func (l *ledger) query(state *consistent.State) string {
	var tables []any
	for i, path := range l.paths() {
		name := `silver."` + l.prefix + ledgerTables[i] + `"`
		if state != nil {
			name += fmt.Sprint(" VERSION AS OF ", state.Tables[path].Version)
		}
		tables = append(tables, name)
	}
	return fmt.Sprintf("SELECT sum(c.n + s.n + f.n) AS total FROM %s c JOIN %s s ON s.id = c.id JOIN %s f ON f.id = c.id", tables...)
}

// totalOf returns the column total in the only row of a query, and the state that the node has read.
func totalOf(n *node, query string) (total, state string, err error) {
	client := http.Client{Timeout: 5 * time.Second} // the node may be suspended
	req, err := http.NewRequest(http.MethodGet, n.rest+"/sluice/v1/sql?sql="+url.QueryEscape(query), nil)
	if err != nil {
		return "", "", err
	}

	req.Header.Set("Accept", "application/x-ndjson")
	resp, err := client.Do(req)
	if err != nil {
		return "", "", err
	}
	defer resp.Body.Close()

	var row map[string]any
	if err := json.NewDecoder(resp.Body).Decode(&row); err != nil || resp.StatusCode != http.StatusOK {
		return "", "", errors.Join(fmt.Errorf("%s: %v", resp.Status, row), err)
	}
	return fmt.Sprint(row["total"]), resp.Header.Get("Sluice-State"), nil
}

// addGold waits for a state that has the ledger, and then keeps its total in a gold table.
func (l *ledger) addGold(n *node) {
	n.awaitAnswer(l.t, "GET", "/sluice/v1/connectors/"+l.sink+"/state?"+url.Values{"table": l.paths()}.Encode(), nil, "")
	n.put(l.t, "total", map[string]string{"connector.class": "LakehouseGold", "gold.query": l.query(nil)})
}

// awaitNewStates waits until the ledger has had some more states.
func (l *ledger) awaitNewStates(n *node) {
	seen := map[string]bool{}
	proc.Eventually(l.t, waitTimeout, "the ledger gets new states", func() (bool, string) {
		_, state, err := totalOf(n, l.query(nil))
		if err == nil && state != "none" {
			seen[state] = true
		}
		_, body := n.call(l.t, "GET", "/sluice/v1/connectors/"+l.sink+"/state", nil)
		return len(seen) > 3, body
	})
}

// finish ends the transfers, and checks every state that was published and every version of the gold table.
func (l *ledger) finish(n *node) {
	t := l.t
	l.awaitNewStates(n)
	l.stop()
	lake := openBucket(t, n.lake)
	states := consistent.Store{Lake: lake, Connector: l.sink}
	newest, err := states.Newest(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	queries := map[string]bool{}
	for number := range newest.Number {
		o, err := states.Read(t.Context(), number+1)
		if err != nil {
			t.Fatal(err)
		}
		if o.Has(l.paths()) {
			queries[l.query(&o.State)] = true
		}
	}

	published := len(queries)
	gold, err := delta.Open(t.Context(), lake, "gold/total")
	if err != nil {
		t.Fatal(err)
	}

	for version := range gold.Cached().Version + 1 {
		queries[fmt.Sprint("SELECT coalesce(sum(abs(total)), 0) AS total FROM gold.total VERSION AS OF ", version)] = true
	}
	for query := range queries {
		if total, _, err := totalOf(n, query); err != nil || total != "0" {
			t.Fatalf("%s: %s, %v", query, total, err)
		}
	}

	if l.whole.Load() == 0 {
		t.Error("no query has read a state")
	}
	t.Logf("no transfer was torn in %d answers, %d states and %d versions of gold", l.whole.Load(), published, len(queries)-published)
}
