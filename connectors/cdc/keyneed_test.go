package cdc

import (
	"io"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestWhichFormatsAlwaysNeedTheKeyOfARecord(t *testing.T) {
	for _, c := range []struct {
		format, keys, metadata string
		want                   bool
	}{
		{"debezium", "", "", true},
		{"debezium", "id", "", false},
		{"outbox", "id", "", true},
		{"generic", "", "", false},
		{"append", "", "topic", false},
		{"append", "", "topic,key", true},
		{"upsert", "", "", false},
		{"upsert", "id", "key", true},
	} {
		o := Options{Config: map[string]string{"silver.keys": c.keys, config.AppendMetadataKey: c.metadata}}
		expect.Equal(t, keyNeedOf(c.format, o).always, c.want, c)
	}
}

func TestAnUnreadableKeyIsNeededUnlessEveryRowHasAllKeyColumns(t *testing.T) {
	row := func(names ...string) connectors.Row {
		return connectors.Row{Shape: &connectors.Shape{Names: names}, Values: make([]connectors.Value, len(names))}
	}

	need := keyNeedOf("debezium", Options{Config: map[string]string{"silver.keys": "a,b", "silver.columns.renames": "old:b"}})
	complete, tombstone := connectors.Change{After: row("a", "b")}, connectors.Change{Kind: connectors.Tombstone, Key: row("_key")}

	for name, c := range map[string]struct {
		change   connectors.Change
		isSpared bool
	}{
		"all columns":               {complete, true},
		"the first is missing":      {connectors.Change{After: row("b")}, false},
		"the last is missing":       {connectors.Change{Before: row("a", "b"), After: row("a")}, false},
		"a renamed column":          {connectors.Change{After: row("a", "old")}, true},
		"a delete":                  {connectors.Change{Before: row("a", "b")}, true},
		"no row":                    {connectors.Change{}, false},
		"a heartbeat":               {connectors.Change{Kind: connectors.Control}, true},
		"a tombstone":               {tombstone, false},
		"a tombstone without a key": {connectors.Change{Kind: connectors.Tombstone}, true},
	} {
		expect.Equal(t, need.spares([]connectors.Change{complete, c.change, complete}, []byte("odd")), c.isSpared, name)
	}

	expect.Equal(t, need.spares([]connectors.Change{tombstone}, make([]byte, 8)), true, "a tombstone whose key may be a long")
}

func TestAdviceAboutAKeyKeepsTheClassAndTheCauseOfItsError(t *testing.T) {
	err := advised(&connectors.DecodeError{Class: connectors.ClassUnknown, Reason: "no frame", Err: io.EOF}, make([]byte, 8))
	expect.Error(t, err, "LongConverter): no frame")

	got := err.(*connectors.DecodeError)
	expect.Equal(t, got.Class, connectors.ClassUnknown)
	expect.Equal(t, got.Err, io.EOF)
}
