package bronze

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
)

// describing decodes a value that names a source table. Each part of the change has a text of its own.
var describing = decoderFunc(func(dst []connectors.Change, r *connectors.Record) ([]connectors.Change, error) {
	table := string(r.Value)
	return append(dst, connectors.Change{
		Kind:        connectors.RowChange,
		Op:          connectors.Update,
		Record:      r,
		OpText:      "u",
		SourceTsNs:  5_999_999,
		CaptureTsNs: 7,
		Source:      &connectors.Source{DB: "db-" + table, Schema: "schema-" + table, Table: table},
		Raw:         connectors.Raw{Before: "old", After: "new", Source: "origin", Transaction: "tx", Schema: "schema of " + table},
	}), nil
})

// Users query bronze with SQL, so each column must hold what its name says, whether or not the changes were kept for silver.
func TestColumnsOfARow(t *testing.T) {
	for _, hot := range []bool{false, true} {
		t.Run(fmt.Sprint("changes kept: ", hot), func(t *testing.T) {
			simulate(t, func(t *testing.T, lake objstore.Bucket) {
				n := startNode(t, lake, decodingWith(describing), func(o *Options) { o.ChangeCache = unpackingCache{keep(hot)} })
				timeless := record(3, 11, "b")
				timeless.TimestampMs = -1
				n.commit(record(2, 0, "a"), record(3, 9, "a"), record(3, 10, "b"), timeless)

				for column, want := range map[string]string{
					"kafka_key":       "k0,k9,k10,k11",
					"kafka_value":     "a,a,b,b",
					"kafka_timestamp": "0,9000,10000,NULL",
					"event_id":        "shop.t-2-0,shop.t-3-9,shop.t-3-10,shop.t-3-11",
					"partition":       "2,3,3,3",
					"source_db":       "db-a,db-a,db-b,db-b",
					"source_schema":   "schema-a,schema-a,schema-b,schema-b",
					"source_table":    "a,a,b,b",
					"value_schema":    "schema of a,schema of a,schema of b,schema of b",
					"before":          "old",
					"after":           "new",
					"source":          "origin",
					"transaction":     "tx",
					"operation":       "u",
					"connector":       "c",
					"topic":           testTopic,
					"source_ts_ms":    "5",
					"capture_ts_ns":   "7",
					"processed_at":    fmt.Sprint(time.Now().UnixMicro()),
				} {
					values := strings.Split(want, ",")
					var rows []string
					for i, offset := range []string{"0", "9", "10", "11"} {
						rows = append(rows, offset+"="+values[i%len(values)])
					}
					slices.Sort(rows)
					if got := selectRows(t, lake, "=", "offset", column); !slices.Equal(got, rows) {
						t.Errorf("%s by offset is %q, want %q", column, got, rows)
					}
				}
			})
		})
	}
}

func TestOlderTableGetsTheKeySchemaColumnWhenARecordNeedsIt(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		o := TableOptions(testTopic)
		o.Schema = unkeyedSchema
		if _, err := delta.Create(t.Context(), lake, testPath, o); err != nil {
			t.Fatal(err)
		}

		n := startNode(t, lake)
		n.commit(record(0, 0, "v"))
		if snapshotOf(t, lake).Schema().Index("key_schema") >= 0 {
			t.Error("the table was changed for a record without schemas")
		}

		keyed := record(0, 1, "v")
		keyed.Schemas = &connectors.Schemas{Key: "schema of the key"}
		n.commit(keyed, record(0, 2, "v"), record(1, 3, "v"))
		want := []string{"0=NULL", "1=schema of the key", "2=NULL", "3=NULL"}
		if got := selectRows(t, lake, "=", "offset", "key_schema"); !slices.Equal(got, want) {
			t.Errorf("key_schema by offset is %q, want %q", got, want)
		}
	})
}
