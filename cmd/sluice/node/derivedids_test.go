package node

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/optimize"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/parquet"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/icebergrest"
	"sluice.io/sluice/internal/testkit/proc"
)

// mismatch returns how the IDs in a file differ from those in Iceberg's metadata, or "". Every leaf must have one.
func mismatch(root *parquet.Node, m icebergrest.Metadata) string {
	var entries []nameMapping
	if err := json.Unmarshal([]byte(m.Properties["schema.name-mapping.default"]), &entries); err != nil {
		return err.Error()
	}

	var current string
	for _, s := range m.Schemas {
		var header struct {
			ID int `json:"schema-id"`
		}
		if json.Unmarshal(s, &header) == nil && header.ID == m.SchemaID {
			current = string(s)
		}
	}

	got, want := map[string]int32{}, map[string]int32{}
	addFileIDs(got, "", root.Children)
	addMappedIDs(want, "", entries)
	for path, id := range got {
		if id != want[path] || !strings.Contains(current, fmt.Sprintf(`id":%d`, id)) {
			return fmt.Sprintf("%s has the ID %d, and %d in the mapping of %s", path, id, want[path], current)
		}
	}

	for nodes := append([]*parquet.Node{}, root.Children...); len(nodes) > 0; nodes = append(nodes[1:], nodes[0].Children...) {
		if !nodes[0].HasFieldID && nodes[0].Rep != parquet.Repeated {
			return nodes[0].Name + " has no ID"
		}
	}
	return ""
}

// awaitSameIDs waits until a table's schema contains a text, and all its files have the IDs of the published and the served schema.
func (n *testNode) awaitSameIDs(t *testing.T, c *icebergrest.Fake, layer, text string) *delta.Table {
	t.Helper()
	var table *delta.Table
	proc.Eventually(t, time.Minute, layer+" has Iceberg's IDs with "+text, func() (bool, string) {
		var err error
		table, err = n.names.Open(t.Context(), layer+"/db")
		if err != nil {
			return false, err.Error()
		}
		s, err := table.Snapshot(t.Context())
		if err != nil || s.NumFiles() == 0 || !strings.Contains(s.Metadata.SchemaString, text) {
			return false, fmt.Sprint("the table is behind: ", err)
		}

		var served struct{ Metadata icebergrest.Metadata }
		_, answer := n.try("GET", "/iceberg/v1/namespaces/"+layer+"/tables/db", "")
		_ = json.Unmarshal([]byte(answer), &served) // Empty metadata is a mismatch.

		for add := range s.Files() {
			file, err := rows.OpenFile(t.Context(), table, add)
			if err != nil {
				return false, err.Error()
			}
			if problem := mismatch(file.Meta().Root, c.Table(layer+".db")) + mismatch(file.Meta().Root, served.Metadata); problem != "" {
				return false, add.Path + ": " + problem
			}
		}

		return true, ""
	})
	return table
}

func TestPublishedFilesHaveTheFieldIDsOfIceberg(t *testing.T) {
	t.Parallel()
	b := broker.Start(t)
	b.Topic("db", 1)

	// insert adds a row whose column n has some type. first is a further column, and a further member of the structs, in front of the others.
	insert := func(id int, typeOfN, first string) {
		field, value := "", ""
		if first != "" {
			field, value = fmt.Sprintf(`{"field":%q,"type":"string","optional":true},`, first), fmt.Sprintf(`%q:"x",`, first)
		}

		point := `"type":"struct","fields":[` + field + `{"field":"x","type":"int64"}]`
		columns := field + `{"field":"id","type":"int64"},{"field":"point",` + point + `},` +
			`{"field":"list","type":"array","items":{` + point + `}},` +
			`{"field":"map","type":"map","keys":{"type":"string"},"values":{"type":"int64"}},{"field":"n","type":"` + typeOfN + `"}`
		event := fmt.Sprintf(`{"schema":{"type":"struct","fields":[{"field":"op","type":"string"},`+
			`{"field":"after","type":"struct","fields":[%[1]s]}]},"payload":{"op":"c","source":{"connector":"postgresql","lsn":%[3]d},`+
			`"after":{%[2]s"id":%[3]d,"point":{%[2]s"x":1},"list":[{%[2]s"x":2}],"map":{"a":3},"n":4}}}`, columns, value, id)
		b.Put(broker.Rec("db", 0, fmt.Sprintf(`{"id":%d}`, id), event))
	}

	fake, catalogURL := fakeCatalog(t)
	n := startNode(t, b.Servers(), nil, "catalog.url", catalogURL, "catalog.interval", "10ms", "iceberg.interval", "1ms")
	insert(1, "int32", "")
	n.put()
	n.awaitSameIDs(t, fake, "silver", `"n","type":"integer"`)
	n.call("PUT", "/connectors/db/config", object("connector.class", "LakehouseGold", "gold.query", "SELECT id, n FROM silver.db"),
		http.StatusCreated)
	n.awaitSameIDs(t, fake, "gold", `"n"`)

	insert(2, "float64", "added")
	n.answers("SELECT count(*) AS n FROM silver.db", `"n":2`)
	n.awaitSameIDs(t, fake, "silver", `"n","type":"double"`)
	n.awaitSameIDs(t, fake, "gold", `"n","type":"double"`)
	insert(3, "float64", "later")
	table := n.awaitSameIDs(t, fake, "silver", `"later"`)
	if _, err := optimize.Run(t.Context(), table, optimize.Options{}); err != nil {
		t.Fatal(err)
	}

	n.awaitSameIDs(t, fake, "silver", `"later"`)
	n.receipt(n.erase("silver/db", `[{"id":1}]`), "done")
	n.awaitSameIDs(t, fake, "silver", `"later"`)
	n.call("POST", "/sluice/v1/tables/silver%2Fdb/rebuild", "", http.StatusAccepted)
	n.until("/sluice/v1/tables/silver%2Fdb", "REBUILD")
	n.awaitSameIDs(t, fake, "silver", `"later"`)

	n.stopSink() // Otherwise a task with the old properties may merge the next record.
	n.until("/connectors/a/status", `"tasks":[]`)
	n.put("silver.compatibility", "full")
	n.call("PUT", "/connectors/a/resume", "", http.StatusAccepted)
	insert(4, "float64", "mapped")
	n.awaitSameIDs(t, fake, "silver", `"mapped","type":"string","nullable":true,"metadata":{"delta.columnMapping.id"`)
}
