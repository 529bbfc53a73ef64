package lakejson

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"strings"
	"testing"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
)

type object struct {
	Name string `json:"name"`
}

// The outcomes of Find.
const (
	read    = "read"
	missing = "missing"
	refused = "refused"
)

// The rules of each kind, as they were released.
var released = map[string]struct {
	kind           Kind
	damaged, newer string
	end            string // of the stored bytes
}{
	"AbandonedMigration": {AbandonedMigration, missing, missing, "}"},
	"Activity":           {Activity, missing, read, "}"},
	"Adoption":           {Adoption, refused, refused, "}\n"},
	"Backup":             {Backup, refused, refused, "}"},
	"Bans":               {Bans, refused, refused, "}"},
	"Checkpoint":         {Checkpoint, refused, refused, "}"},
	"Cluster":            {Cluster, refused, refused, "}"},
	"Copies":             {Copies, refused, refused, "}"},
	"DatabaseChecks":     {DatabaseChecks, missing, refused, "}"},
	"Defaults":           {Defaults, refused, read, "}\n"},
	"Dismissals":         {Dismissals, missing, missing, "}"},
	"Erasure":            {Erasure, refused, refused, "}\n"},
	"Forgotten":          {Forgotten, refused, read, "}"},
	"FormerSettings":     {FormerSettings, missing, missing, "}"},
	"FormerTopics":       {FormerTopics, refused, refused, "}"},
	"Heartbeat":          {Heartbeat, missing, read, "}"},
	"Mirror":             {Mirror, refused, refused, "}"},
	"MissedColumn":       {MissedColumn, missing, missing, "}"},
	"Rebuild":            {Rebuild, refused, refused, "}"},
	"RequestedSnapshot":  {RequestedSnapshot, missing, missing, "}"},
	"Snapshots":          {Snapshots, refused, refused, "}"},
	"State":              {State, refused, refused, "}"},
	"SweepQuestion":      {SweepQuestion, refused, refused, "}"},
	"TableListing":       {TableListing, missing, missing, "}"},
	"Usage":              {Usage, missing, missing, "}"},
}

func TestEachKindWithAMissingDamagedOrNewerObject(t *testing.T) {
	for name, c := range released {
		t.Run(name, func(t *testing.T) {
			lake := mem.New("lake")
			outcome := func(words string) string {
				found, err := Find[object](t.Context(), c.kind, lake, "o.json")
				switch {
				case err != nil:
					expect.Error(t, err, "o.json "+words)
					expect.Equal(t, c.kind.Err == nil || errors.Is(err, c.kind.Err), true)
					return refused
				case found == nil:
					return missing
				}

				expect.Equal(t, found.Name, "a")
				return read
			}
			put := func(text string) { expect.NoError(t, lake.Put(t.Context(), "o.json", []byte(text))) }

			expect.Equal(t, outcome(""), missing)
			_, err := Read[object](t.Context(), c.kind, lake, "o.json")
			expect.ErrorIs(t, err, objstore.ErrNotFound)

			// A usage has the version of its table beside its format.
			withVersion := `{"version":%d,"name":"a"}`
			if name == "Usage" || name == "State" {
				withVersion = `{"format":%d,"version":99,"name":"a"}`
			}
			put(fmt.Sprintf(withVersion, c.kind.Version))
			expect.Equal(t, outcome(""), read)
			put(fmt.Sprintf(withVersion, c.kind.Version+1))
			expect.Equal(t, outcome("was written by a newer release"), c.newer)

			for _, damaged := range []string{``, `{"version":1,"na`, `{"version":1,"format":1,"name":7}`} {
				put(damaged)
				expect.Equal(t, outcome("is damaged"), c.damaged, damaged)
			}

			expect.NoError(t, c.kind.Write(t.Context(), lake, "o.json", object{"first"}))
			expect.NoError(t, c.kind.Create(t.Context(), lake, "o.json", object{"second"}))
			expect.Equal(t, string(expect.Must(lake.Get(t.Context(), "o.json"))), `{"name":"first"`+c.end)
		})
	}
}

func TestNoKindIsLeftOut(t *testing.T) {
	file := expect.Must(parser.ParseFile(token.NewFileSet(), "kinds.go", nil, 0))
	for n := range ast.Preorder(file) {
		if spec, ok := n.(*ast.ValueSpec); ok && spec.Names[0].IsExported() {
			if _, isTested := released[spec.Names[0].Name]; !isTested {
				t.Errorf("add the kind %s to this file's table", spec.Names[0].Name)
			}
		}
	}
}

func TestANewerObjectNeedNotFitAndAVersionMayBeRequired(t *testing.T) {
	_, err := Decode[object](Backup, "o.json", []byte(`{"version":2,"name":[]}`))
	expect.Error(t, err, "newer release (format 2)")

	_, err = Decode[object](Backup, "o.json", []byte(`{}`))
	expect.Equal(t, strings.HasSuffix(err.Error(), Backup.IfDamaged), true)
}
