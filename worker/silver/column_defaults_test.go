package silver_test

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/testkit/expect"
)

// withDefault adds a column with a default, as ALTER TABLE does.
func withDefault(name string, t schema.Kind, expr string) func(*delta.Metadata, *schema.Schema) {
	return func(_ *delta.Metadata, s *schema.Schema) {
		text, _ := json.Marshal(expr)
		s.Fields = append(s.Fields, schema.Field{
			Name:     name,
			Type:     schema.Of(t),
			Nullable: true,
			Metadata: map[string]json.RawMessage{"CURRENT_DEFAULT": text},
		})
	}
}

// A column added with a default has that default in rows whose event omits it, and the event's value otherwise.
func TestColumnDefaults(t *testing.T) {
	t.Parallel()
	for name, set := range map[string]func(*config.Sink){
		"plain":       nil,
		"partitioned": partitionedBy("site"),
		"copies":      func(k *config.Sink) { k.SilverMergeMode = "copy-on-write" },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			x := newBench(t, set)
			x.merge(rec(cOp, 1, 1, "a", text("x"), "site", text("s")))
			x.alter(withDefault("n", schema.Integer, "5"))
			x.alter(withDefault("word", schema.String, "'it''s new'"))
			x.alter(withDefault("none", schema.String, "NULL"))
			x.merge(rec(cOp, 2, 2, "a", text("y"), "site", text("s")))
			seven, null := connectors.Int(schema.Integer, 7), connectors.NullValue()
			x.merge(rec(cOp, 3, 3, "a", text("z"), "site", text("s"), "n", null), rec(cOp, 4, 4, "a", text("z"), "site", text("s"), "n", seven))
			x.merge(rec(uOp, 5, 4, "a", connectors.UnavailableValue(), "site", text("s")), rec(uOp, 6, 2, "a", text("yy"), "site", text("s")))
			x.want(
				`{"a":"x","id":1,"n":null,"none":null,"site":"s","word":null}`,
				`{"a":"yy","id":2,"n":5,"none":null,"site":"s","word":"it's new"}`,
				`{"a":"z","id":3,"n":null,"none":null,"site":"s","word":"it's new"}`,
				`{"a":"z","id":4,"n":5,"none":null,"site":"s","word":"it's new"}`)
		})
	}
}

// A default that only SQL can compute does not become NULL: the merge reports it, and succeeds once the default is removed.
func TestColumnDefaultsThatAreComputed(t *testing.T) {
	t.Parallel()
	x := newBench(t, nil)
	x.merge(rec(cOp, 1, 1, "a", text("x")))
	x.alter(withDefault("u", schema.String, "uuid()"))
	_, err := x.mergeVersion(x.version, rec(cOp, 2, 2, "a", text("y")))
	if !errors.Is(err, delta.ErrUnsupported) || !strings.Contains(err.Error(), "column u has the default uuid()") ||
		!strings.Contains(err.Error(), "DROP DEFAULT") {
		t.Fatalf("got %v", err)
	}

	x.alter(func(_ *delta.Metadata, s *schema.Schema) { s.Fields[len(s.Fields)-1].Metadata = nil })
	x.merge(rec(cOp, 2, 2, "a", text("y")))
	x.want(`{"a":"x","id":1,"u":null}`, `{"a":"y","id":2,"u":null}`)
}

func TestOldRowsGetTheDefaultByTheirTimeIfPositionsCannotBeCompared(t *testing.T) {
	t.Parallel()

	for _, settings := range []string{"silver.sequence.by=n", "silver.sequence.by=n schema.evolution.drop=ignore", "topics=a,b"} {
		for _, order := range [][]int{{0, 1}, {1, 0}} {
			x := newWatched(t, strings.Fields(settings)...)
			events := []pgEvent{pg("c", 1, 1, `"n":9`, countField), pg("c", 2, 2, `"n":2,"plan":"pro"`, countField, planField)}
			var changes []connectors.Change
			for _, i := range order {
				x.w.topic = x.conf.Topics[i%len(x.conf.Topics)]
				changes = append(changes, x.decode(events[i])...)
			}

			x.merge(changes[0])
			x.merge(changes[1])
			expect.Equal(t, x.has(`"id":1`, `"plan":"free"`), true, settings, order)
		}
	}
}
