package sourceclass

import (
	"context"
	"errors"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/worker/class"
)

// sink returns a sink of the table a, with a lake of its name. Each of more is KEY=VALUE.
func sink(name string, more ...string) cluster.Connector {
	props := map[string]string{"connector.class": "LakehouseSink", "topics": "shop.public.a", "lake.url": "mem://" + name}
	for _, pair := range more {
		key, value, _ := strings.Cut(pair, "=")
		props[key] = value
	}
	return cluster.Connector{Name: name, Config: props}
}

// verify starts a comparison, and returns its result.
func (r *runningTask) verify(tables []string, others ...cluster.Connector) (result capture.Comparison) {
	r.t.Helper()
	started, err := r.ask(class.Request{Op: "verify", Tables: tables}, others...)
	must(r.t, err)
	expect(r.t, "the list of verdicts is nil", started.(capture.Comparison).Verdicts == nil, false)
	await(r.t, "the comparison", func() bool {
		answer, err := r.ask(class.Request{Op: "verified", ID: started.(capture.Comparison).ID})
		must(r.t, err)
		result = answer.(capture.Comparison)
		return result.Done
	})
	return result
}

func TestEachTableIsComparedInEachSinkThatMergesIt(t *testing.T) {
	c := shop(t, "schema.follow=false") // Otherwise an empty table needs a silver table, and no sink runs here.
	db := newFakeDB(t, config.Postgres, "a", "b", "skipped", "gone")
	n := newFakeNode(t)
	db.entries[2].Problem = &capture.Finding{Text: "not on " + secretHost}
	n.lake = func(_ context.Context, url string) (objstore.Bucket, error) {
		if url == "mem://broken" {
			return nil, errNoRoute
		}
		return mem.New("lake"), nil
	}

	task := n.start(t, c)
	task.awaitStreaming()
	db.do(func() {
		db.entries = db.entries[:3]
		db.log = []capture.Event{{Kind: capture.Altered, Commit: logStart.Commit}}
	})
	await(t, "the table to be gone", func() bool { return task.status().Tables[2].State == "gone" })

	others := []cluster.Connector{{Name: "shop", Config: c.props}, sink("bronze", "silver.enabled=false"), sink("lake"), sink("broken")}
	parsed, err := config.Parse(sink("lake").Named().Config, config.Defaults{})
	must(t, err)
	all := task.verify(nil, others...)
	want := []capture.Verdict{
		{Table: "public.a", Path: parsed.SilverTable("shop.public.a")},
		{Table: "public.a", Error: "no route to " + hostReference},
		{Table: "public.b", Error: "no connector of this cluster merges the topic shop.public.b into a silver table"},
		{Table: "public.skipped", Error: "the source does not read it: not on " + hostReference},
	}

	expect(t, "the comparison of all tables", all, capture.Comparison{ID: all.ID, Tables: 3, Done: true, Verdicts: want})
	one := task.verify([]string{"public.b"}, others...)
	expect(t, "the comparison of one table", one, capture.Comparison{ID: one.ID, Tables: 1, Done: true, Verdicts: want[2:3]})
	expect(t, "the comparisons have one id", one.ID == all.ID, false)

	n.decoderErr = errors.New("no such format")
	expect(t, "the verdicts without a decoder", task.verify([]string{"public.a"}, sink("lake")).Verdicts,
		[]capture.Verdict{{Table: "public.a", Error: "no such format"}})

	_, err = task.ask(class.Request{Op: "verify", Tables: []string{"public.a", "a"}})
	expectError(t, err, cluster.ErrInvalid, "does not read the table a:")
	_, err = task.ask(class.Request{Op: "verified", ID: "unknown"})
	expectError(t, err, cluster.ErrNotFound, "start it again")
}

func TestASourceWithoutTablesHasNothingToCompare(t *testing.T) {
	c := shop(t)
	newFakeDB(t, config.Postgres)
	task := newFakeNode(t).start(t, c)
	task.awaitStreaming()
	_, err := task.ask(class.Request{Op: "verify"})
	expectError(t, err, cluster.ErrInvalid, "check its include and exclude lists")
}
