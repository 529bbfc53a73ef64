package storedrows

import (
	"testing"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/smt"
)

func TestTypesThatAreLimitedToATableApplyToItsOwnRows(t *testing.T) {
	t.Parallel()
	cfg, err := config.Parse(map[string]string{
		"name":                 "c",
		"connector.class":      config.LakehouseClass,
		"topics":               "t",
		"lake.url":             "mem://lake",
		"cdc.format":           "append",
		smt.TableFieldKey:      "kind",
		"silver.path":          "silver/${connector}/${table}",
		"silver.columns.types": "at:timestamp,buy/ref:string,view/ref:string",
	}, config.Defaults{})
	if err != nil {
		t.Fatal(err)
	}

	for path, want := range map[string]string{"silver/c/buy": "buy", "silver/c/view": "view", "silver/c/login": ""} {
		if got := namedSource(cfg, cfg.Topics, path).Table; got != want {
			t.Errorf("the rows of %s get the types of the table %q, want %q", path, got, want)
		}
	}
}
