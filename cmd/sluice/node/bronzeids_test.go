package node

import (
	"encoding/json"
	"maps"
	"testing"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/optimize"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/parquet"
	"sluice.io/sluice/internal/testkit/broker"
)

// nameMapping is an entry of Iceberg's name mapping.
type nameMapping struct {
	ID     int32 `json:"field-id"`
	Names  []string
	Fields []nameMapping
}

func addMappedIDs(ids map[string]int32, prefix string, entries []nameMapping) {
	for _, e := range entries {
		ids[prefix+e.Names[0]] = e.ID
		addMappedIDs(ids, prefix+e.Names[0]+".", e.Fields)
	}
}

func addFileIDs(ids map[string]int32, prefix string, nodes []*parquet.Node) {
	for _, node := range nodes {
		if node.HasFieldID {
			ids[prefix+node.Name] = node.FieldID
			addFileIDs(ids, prefix+node.Name+".", node.Children)
		} else {
			addFileIDs(ids, prefix, node.Children) // The repeated group of a list has no ID.
		}
	}
}

// countFilesWithIDs fails unless the files of a table that have field IDs agree with the Iceberg metadata in a node's answer.
func countFilesWithIDs(t *testing.T, table *delta.Table, answer string) (with, without int) {
	t.Helper()
	var loaded struct {
		Metadata struct{ Properties map[string]string }
	}
	var entries []nameMapping
	_ = json.Unmarshal([]byte(answer), &loaded) // The next line then fails.
	if err := json.Unmarshal([]byte(loaded.Metadata.Properties["schema.name-mapping.default"]), &entries); err != nil {
		t.Fatal(err, answer)
	}

	want := map[string]int32{}
	addMappedIDs(want, "", entries)
	s, err := table.Snapshot(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	for add := range s.Files() {
		file, err := rows.OpenFile(t.Context(), table, add)
		if err != nil {
			t.Fatal(err)
		}

		got := map[string]int32{}
		addFileIDs(got, "", file.Meta().Root.Children)
		if len(got) == 0 {
			without++
			continue
		}

		with++
		merged := maps.Clone(want)
		maps.Copy(merged, got)
		if !maps.Equal(merged, want) || got["headers.element.value"] != 23 || got["kafka_value"] != 24 { // Releases have these numbers too.
			t.Errorf("%s has the IDs %v, and Iceberg's metadata %v", add.Path, got, want)
		}
	}

	return with, without
}

func TestBronzeFilesHaveTheFieldIDsOfIceberg(t *testing.T) {
	t.Parallel()
	p := &people{br: broker.Start(t)}
	p.br.Topic("db", 2)
	p.br.Put(p.event("c", 1, "", "a"), p.event("c", 2, "", "b"))
	n := startNode(t, p.br.Servers(), nil)
	n.put()
	n.answers(allNames, `"a,b"`)
	table, err := n.names.Open(t.Context(), "bronze/db")
	if err != nil {
		t.Fatal(err)
	}

	p.br.Put(p.event("c", 3, "", "c"))
	n.answers(allNames, `"a,b,c"`)
	if _, err := optimize.Run(t.Context(), table, optimize.Options{}); err != nil {
		t.Fatal(err)
	}
	p.br.Put(p.event("c", 4, "", "d"))
	n.answers(allNames, `"a,b,c,d"`)

	// Another engine adds a column in front, before the table is first loaded.
	s, err := table.Snapshot(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	m := s.Metadata.Clone()
	note := schema.Field{Name: "note", Type: schema.Of(schema.String), Nullable: true}
	m.SchemaString = schema.Schema{Fields: append([]schema.Field{note}, s.Schema().Fields...)}.String()
	c := table.NewCommit(s)
	c.SetMetadata(m)
	if out := c.Do(t.Context()); out.Kind != delta.Committed {
		t.Fatal(out.Err)
	}

	answer := n.until("/iceberg/v1/namespaces/bronze/tables/db", `"name":"note"`)
	if with, without := countFilesWithIDs(t, table, answer); with != 2 || without > 0 {
		t.Errorf("of one compacted and one appended file, %d have IDs, and %d have none", with, without)
	}
}
