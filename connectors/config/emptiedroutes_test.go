package config_test

import (
	"strings"
	"testing"

	"sluice.io/sluice/connectors/config"
)

func TestBronzeMustKeepTheFieldsThatRouteAndDelete(t *testing.T) {
	for excluded, isRefused := range map[string]bool{"meta": true, "meta.table": true, "op": true, "meta.ip": false} {
		_, err := config.Parse(map[string]string{
			"name":                           "shop",
			"connector.class":                "org.apache.iceberg.connect.IcebergSinkConnector",
			"topics":                         "orders",
			"lake.url":                       "s3://lake",
			"iceberg.catalog.type":           "rest",
			"iceberg.catalog.uri":            "http://catalog.invalid",
			"iceberg.tables.dynamic-enabled": "true",
			"iceberg.tables.route-field":     "meta.table",
			"iceberg.tables.cdc-field":       "op",
			"bronze.columns.exclude":         excluded,
		}, config.Defaults{})
		if (err != nil) != isRefused || (isRefused && !strings.Contains(err.Error(), "in silver.columns.exclude instead")) {
			t.Errorf("excluding %s returns %v", excluded, err)
		}
	}
}
