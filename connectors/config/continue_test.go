package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestWhichSinksCanContinueADeltaTable(t *testing.T) {
	t.Parallel()
	for settings, want := range map[string]string{
		"topics=t":                             "",
		"silver.path=silver/all":               "",
		"silver.continue=FALSE silver.keys=id": "",
		"topics=t,u":                           "several silver tables",
		"topics=t silver.path=silver/${table}": "several silver tables",
		"topics=t silver.keys=id":              "appends every record",
		"topics=t cdc.format=debezium":         "appends every record",
		"topics=t silver.enabled=false":        "needs a silver table",
		"topics=t silver.continue=true":        "true is for the Iceberg sink",
		"topics=t silver.continue=old":         "write true, or the URL",
	} {
		_, err := parseSettings("cdc.format=append silver.continue=/old " + settings)
		if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want %q", settings, err, want)
		}
	}
}
