package arch

import (
	"strings"
	"testing"
)

func TestImportsGoDown(t *testing.T) {
	for _, s := range sources(t) {
		for _, imp := range imports(s) {
			to, ours := strings.CutPrefix(imp, module+"/")
			if !ours || to == s.pkg {
				continue
			}

			isTest := s.test || forTests(s.pkg)
			if fault := layerFault(s.pkg, to); fault != "" && !(isTest && testMayImport(s.pkg, to)) {
				t.Errorf("%s imports %s, but %s", s.path, to, fault)
			}
			if why := banned(s.pkg, to); why != "" {
				t.Errorf("%s imports %s, but %s.", s.path, to, why)
			}
			if !isTest && forTests(to) {
				t.Errorf("%s imports %s, but production code never imports what is there for tests.", s.path, to)
			}
		}
	}
}

func TestTheOrderOfFoldersDetectsViolations(t *testing.T) {
	for _, c := range []struct {
		from, to string
		want     bool
	}{
		{"cmd/sluice/node", "worker", false},
		{"worker/silver", "coordinator/state", true},
		{"coordinator", "worker", true},
		{"api", "worker", true},
		{"api/query", "connectors/config", false},
		{"connectors/kafka", "proto/raft", true},
		{"connectors/config", "internal/sql", false},
		{"internal/sql/expr", "connectors/cdc/serde", true},
		{"internal/sql/expr", "connectors/schema", false},
		{"connectors", "connectors/config", true},
		{"internal/lake/delta", "internal/sql", true},
		{"internal/unknown", "internal/sys/delay", true},
		{"worker", "worker/sink", false},
		{"worker/sink/tabletask", "worker/sink/sinktask", false},
		{"worker/sink/tabletask", "worker", true},
		{"worker/class", "worker/eventstore/aggregate", true},
		{"worker/privacy/bans", "worker/silver/merge/gather", true},
		{"worker/bronze", "worker/silver", true},
		{"worker/unknown", "worker/task", true},
		{"internal/lake/columnar", "internal/lake/delta", true},
		{"coordinator/state", "coordinator/raftnode", true},
		{"coordinator/raftnode", "coordinator/state", false},
		{"coordinator", "connectors/kafka", true},
	} {
		if fault := layerFault(c.from, c.to) + banned(c.from, c.to); (fault != "") != c.want {
			t.Errorf("%s imports %s: the fault is %q", c.from, c.to, fault)
		}
	}
}
