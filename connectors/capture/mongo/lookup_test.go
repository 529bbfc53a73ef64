package mongo

import (
	"fmt"
	"testing"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/testkit/mongoserver"
)

// changeAt returns a change of the collection d.c at Timestamp(100, increment).
func changeAt(increment int, operation, members string) string {
	return fmt.Sprintf(`{"_id": {"_data": %q}, "operationType": %q, "ns": {"db": "d", "coll": "c"},
		"clusterTime": {"$timestamp": {"t": 100, "i": %d}}, %s}`, token(increment), operation, increment, members)
}

func TestChangesOfTheShardKey(t *testing.T) {
	const (
		north       = `"documentKey": {"region": "north", "_id": 1}`
		south       = `"documentKey": {"region": "south", "_id": 1}`
		document    = `{"_id": 1,"region": "south"}`
		transaction = `, "lsid": {"id": 1}, "txnNumber": 1`
	)

	found := func(documents string) string {
		return `"cursor": {"id": {"$numberLong": "0"}, "ns": "d.c", "firstBatch": [` + documents + `]}`
	}
	arrives := changeAt(5, "insert", south+transaction+`, "fullDocument": `+document)
	leaves := changeAt(5, "delete", north+transaction)
	for name, test := range map[string]struct{ changes, finds, want []string }{
		"on one shard":       {[]string{changeAt(5, "update", north)}, []string{found(""), found(document)}, []string{"update " + document}},
		"deleted since":      {[]string{changeAt(5, "update", north)}, []string{found("")}, nil},
		"delete comes first": {[]string{leaves, arrives}, nil, []string{"delete", "insert " + document}},
		"delete comes last":  {[]string{arrives, leaves}, []string{found(document)}, []string{"insert " + document, "update " + document}},
		"inserted, deleted":  {[]string{arrives, changeAt(5, "delete", south+transaction)}, nil, []string{"insert " + document, "delete"}},
		"moved, deleted":     {[]string{arrives, leaves}, []string{found("")}, []string{"insert " + document, "delete"}},
		"two transactions":   {[]string{arrives, changeAt(6, "delete", north+transaction)}, nil, []string{"insert " + document, "delete"}},
	} {
		t.Run(name, func(t *testing.T) {
			f := fake(t, mongoserver.Router, map[string][]string{
				"getMore": {batch(1, token(6), test.changes...), batch(1, token(10))},
				"find":    test.finds,
			})

			f.open(position(100<<32 | 2))
			f.equal(f.changes(func(e *capture.Event) string {
				if e.Kind == capture.Delete {
					return "delete"
				}
				return []string{"insert ", "update "}[e.Kind-capture.Insert] + text(e.After.Value(1))
			}), test.want)
		})
	}
}
