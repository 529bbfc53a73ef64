package silverwriter

import (
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestAFieldCreatesALimitedNumberOfTables(t *testing.T) {
	t.Parallel()
	var existing []string
	for i := range MaxFieldTables - 1 {
		existing = append(existing, fmt.Sprint("silver/t", i))
	}

	cfg := &config.Sink{SilverPath: "silver/${table}", Raw: map[string]string{smt.TableFieldKey: "kind"}}
	b := New(Options{Config: cfg, Topic: "events", Existing: func() []string { return existing }}).NewBuffer(0, false).(*buffer)
	for _, c := range []struct {
		table      string
		isAdmitted bool
	}{{"last", true}, {"beyond", false}, {"t7", true}, {"last", true}} {
		change := connectors.Change{Record: &connectors.Record{Topic: "events"}, Source: &connectors.Source{Table: c.table}}
		if isAdmitted := b.partOf(&change) != nil; isAdmitted != c.isAdmitted {
			t.Errorf("the table %s is admitted: %v, want %v", c.table, isAdmitted, c.isAdmitted)
		}
	}
}

func TestARecordWithOneTableTooManyAddsNoRow(t *testing.T) {
	t.Parallel()

	n := newNode(t, mem.New("lake"), byKind+" format.append.split=array")
	var events []string
	for i := range MaxFieldTables + 1 {
		events = append(events, fmt.Sprintf(`{"kind":"k%d"}`, i))
	}

	b := n.NewBuffer(0, false)
	expect.Contains(t, expect.Must(b.Add(n.decode(0, 0, "["+strings.Join(events, ",")+"]"))), "the field kind has more than")
	expect.Equal(t, b.Bytes(), 0)
}
