package node

import (
	"bytes"
	"compress/flate"
	"encoding/binary"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/testkit/broker"
)

// manifestsWith returns the Iceberg manifests of the silver table db whose compressed records contain a text.
func (n *testNode) manifestsWith(text string) (found []string) {
	n.tb.Helper()
	paths, _ := filepath.Glob(filepath.Join(n.lake, "silver/db/_iceberg/*/*.avro")) // the pattern is valid
	for _, path := range paths {
		data, err := os.ReadFile(path)
		if err != nil {
			n.tb.Fatal(err)
		}

		marker := data[len(data)-16:] // It ends the header and each block.
		blocks := bytes.Split(data, marker)
		for _, block := range blocks[1 : len(blocks)-1] {
			for range 2 { // the number of records, and their size
				_, size := binary.Varint(block)
				block = block[size:]
			}

			records, err := io.ReadAll(flate.NewReader(bytes.NewReader(block)))
			if err != nil {
				n.tb.Fatal(err)
			}
			if bytes.Contains(records, []byte(text)) {
				found = append(found, path)
			}
		}
	}

	return found
}

func TestAnErasedColumnLeavesTheBoundsOfIcebergManifests(t *testing.T) {
	t.Parallel()
	p := &people{br: broker.Start(t)}
	p.br.Topic("db", 2)
	n := startNode(t, p.br.Servers(), nil)
	n.sink("a")
	p.br.Put(p.event("c", 1, "", "SECRET"))
	n.answers(allNames, "SECRET")
	const table = "/iceberg/v1/namespaces/silver/tables/db"
	n.until(table, `"manifest-list"`)
	if len(n.manifestsWith("SECRET")) == 0 {
		t.Fatal("no manifest has the value, so the test shows nothing")
	}

	n.eraseWith(`{"column":"name"}`)
	n.until(table, `"manifest-list"`)
	if left := n.manifestsWith("SECRET"); len(left) > 0 || len(n.manifestsWith(".parquet")) == 0 {
		t.Errorf("the table is not exported, or these manifests still have the value:\n%s", strings.Join(left, "\n"))
	}
	n.wantNoFileWith("SECRET")
}

func TestAStoredConnectorThatCannotBeParsedMayShareTables(t *testing.T) {
	t.Parallel()
	_, _, n := startWithFiles(t)
	connector := func(name, class, topics string, more ...string) cluster.Connector {
		c := cluster.Connector{Name: name, Config: map[string]string{"connector.class": class, "topics": topics}}
		for i := 0; i < len(more); i += 2 {
			c.Config[more[i]] = more[i+1]
		}
		return c
	}

	const sink, salt, unset = "LakehouseSink", "silver.columns.mask.salt", "${env:SLUICE_TEST_UNSET}"
	next := connector("next", sink, "orders")
	for name, c := range map[string]struct {
		stored cluster.Connector
		want   bool
	}{
		"other tables":                  {connector("old", sink, "users"), false},
		"an invalid value":              {connector("old", sink, "users", "tasks.max", "many"), true},
		"a lost secret":                 {connector("old", sink, "orders", "silver.columns.mask", "a", salt, unset), true},
		"a lost secret of other tables": {connector("old", sink, "users", "silver.columns.mask", "a", salt, unset), false},
		"an invalid source":             {connector("old", config.PostgresSourceClass, ""), false},
	} {
		if got := (fileRules{n.Node}).ShareTables(t.Context(), c.stored, next); got != c.want {
			t.Errorf("%s: %t, want %t", name, got, c.want)
		}
	}
}
