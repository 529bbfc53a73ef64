package config

import (
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestEachRoutedTableHasItsOwnTransformConfig(t *testing.T) {
	t.Parallel()

	cfg := expect.Must(Parse(icebergSink("tables=db.a,db.b", "table.db.b.partition-by=days(at),bucket(id,4),kind", "/transforms=f,d",
		"/transforms.f.type="+transformsPackage+"Flatten$Value", "/transforms.d.type=org.apache.iceberg.connect.transforms.DmsTransform"),
		nodeWithLake))

	expect.Equal(t, cfg.IcebergTables(), []string{"silver/a/db.a", "silver/a/db.b"})
	expect.Equal(t, cfg.At("silver/a/db.a").TransformConfig().Partitions, nil)
	expect.Equal(t, cfg.At("silver/a/db.b").TransformConfig().Partitions, []string{"day(at)", "kind"})
	expect.Equal(t, cfg.EnvelopeFormat(), "dms")
	expect.Equal(t, expect.Must(parseSettings("")).IcebergTables(), nil)
}

func TestOnlySettingsThatLeaveOutPartsOfRecordsChangeTheDecoding(t *testing.T) {
	t.Parallel()

	plain := expect.Must(parseSettings("cdc.format=append")).TransformConfig().Decoding
	for setting, want := range map[string]bool{
		"format.append.split=none":    false,
		"format.append.split=lines":   true,
		"schema.evolution.add=reject": false,
		"schema.evolution=ignore":     true,
	} {
		expect.Equal(t, expect.Must(parseSettings("cdc.format=append "+setting)).TransformConfig().Decoding != plain, want, setting)
	}
}
