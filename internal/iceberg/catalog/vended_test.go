package catalog

import (
	"encoding/json"
	"testing"
)

func TestTheVendedCredentialWithTheLongestPrefixApplies(t *testing.T) {
	const answer = `{"config":{"key":"table"}, "storage-credentials":[{"prefix":"a/", "config":{"key":"short"}},
		{"prefix":"a/b/c/", "config":{"key":"long"}}, {"prefix":"a/b/", "config":{"key":"middle"}}]}`
	var table vendedTable
	if err := json.Unmarshal([]byte(answer), &table); err != nil {
		t.Fatal(err)
	}

	for file, want := range map[string]string{"a/b/c/f": "long", "a/b/f": "middle", "a/f": "short", "f": "table"} {
		if got := table.settingsFor(file, map[string]string{"key": "default", "region": "r"}); got["key"] != want || got["region"] != "r" {
			t.Errorf("%s is read with %v, want the key %s", file, got, want)
		}
	}
}
