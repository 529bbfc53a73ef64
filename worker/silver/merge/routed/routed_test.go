package routed

import (
	"fmt"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestOnlyARouteByValuesSplitsTheChangesOfASourceTable(t *testing.T) {
	t.Parallel()

	for _, field := range []string{"", "region", "_cdc.target", "__source_table", "__db"} {
		for _, upserts := range []bool{false, true} {
			cfg := expect.Must(config.Parse(map[string]string{
				"name":                               "c",
				"connector.class":                    "io.tabular.iceberg.connect.IcebergSinkConnector",
				"topics":                             "t",
				"iceberg.tables":                     "db.t",
				"iceberg.catalog.type":               "glue",
				"iceberg.table.db.t.route-regex":     ".*",
				"iceberg.tables.route-field":         field,
				"iceberg.tables.default-id-columns":  "id",
				"iceberg.tables.upsert-mode-enabled": fmt.Sprint(upserts),
			}, config.Defaults{LakeURL: "mem://lake"}))
			expect.Equal(t, GetsSomeRows(cfg), upserts && field == "region", field, upserts)
		}
	}
}

func TestARoutedChangeHasItsPositionInTheOriginalTable(t *testing.T) {
	t.Parallel()

	orders := &connectors.Source{Table: "orders"}
	for source, want := range map[*connectors.Source]*connectors.Source{nil: nil, orders: orders, {Table: "north", Origin: orders}: orders} {
		expect.Equal(t, InDatabase(source), want)
	}
}
