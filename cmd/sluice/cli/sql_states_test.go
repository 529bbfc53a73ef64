package cli

import (
	"bytes"
	"path/filepath"
	"strings"
	"testing"

	"sluice.io/sluice/internal/lake/consistent"
	"sluice.io/sluice/internal/lake/consistent/statetest"
	"sluice.io/sluice/internal/lake/objstore/file"
)

func TestSQLReadsTheStatesOfALake(t *testing.T) {
	const path = "silver/orders"
	dir := t.TempDir()
	if err := makeTable(t.Context(), filepath.Join(dir, path)); err != nil {
		t.Fatal(err)
	}

	lake, err := file.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer lake.Close()

	sink := statetest.New(t, lake, "shop")
	state := sink.Capture(path)
	state.Tables[path] = consistent.Table{ID: state.Tables[path].ID, Version: 0} // before it had rows
	sink.Publish(state)
	sink.Publish(sink.Capture(), path)

	const warning = "silver/orders is missing from newer states: " + statetest.Reason
	for _, c := range []struct {
		table string
		flags []string
		held  bool
	}{
		{"orders", []string{"--lake", dir}, true},
		{`"` + filepath.Join(dir, path) + `"`, nil, true},
		{"orders", []string{"--lake", dir, "--latest"}, false},
	} {
		var out, warnings bytes.Buffer
		args := append([]string{"sql", "--dialect=sluice", "-o", "json", "SELECT count(*) AS n FROM " + c.table}, c.flags...)
		code := Main(Streams{In: strings.NewReader(""), Out: &out, Err: &warnings}, nil, args, "1")
		if code != exitOK || strings.Contains(out.String(), `"n":0`) != c.held || strings.Contains(warnings.String(), warning) != c.held {
			t.Errorf("%q: exit code %d: %s %s", args, code, &out, &warnings)
		}
	}
}
