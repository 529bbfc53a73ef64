package node

import (
	"os"
	"path/filepath"
	"testing"

	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestTheColumnsAndEventsOfAProtobufSinkCanBeListed(t *testing.T) {
	t.Parallel()

	file := filepath.Join(t.TempDir(), "order.proto")
	expect.NoError(t, os.WriteFile(file, []byte(`syntax = "proto3"; message Order { int32 id = 1; int32 cents = 2; }`), 0o600))
	b := broker.Start(t)
	b.Topic("t", 2)
	b.Put(broker.Rec("t", 1, "", "\x08\x07\x10\x46"))

	n := startNode(t, b.Servers(), nil)
	n.createSink("shop", "t", "cdc.format", "auto", "silver.keys", "id", "value.converter", "ProtobufConverter",
		"value.converter.schema.file", file)
	n.until("/sluice/v1/connectors/shop/columns", `"column":"cents"`)
	n.until("/sluice/v1/tables/silver%2Ft/why?key=id%3D7", "t-1-0")
}
