package sink

import (
	"testing"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/ownership"
	"sluice.io/sluice/internal/rebuild"
	"sluice.io/sluice/worker/internal/class"
)

// boards is a cluster of which only the connectors' notices are known.
type boards struct {
	class.Cluster
	byName map[string]*notice.List
}

func (b boards) Board(name string, _ uint64) notice.Board { return b.byName[name] }

func (b boards) Connectors() (all []ownership.Connector) {
	for name := range b.byName {
		all = append(all, ownership.Connector{Name: name})
	}
	return all
}

func TestTheSettingsOfATableThatASourceHoldsBackAreNotUnused(t *testing.T) {
	cfg, err := config.Parse(map[string]string{
		"name":            "lake",
		"connector.class": config.LakehouseClass,
		"topics.regex":    ".*",
		"topic.override.waiting.silver.columns.exclude": "pin",
		"topic.override.wrong.silver.columns.exclude":   "pin",
	},
		config.Defaults{LakeURL: "file:///lake"}.ForTasks())
	if err != nil {
		t.Fatal(err)
	}

	source, sink := &notice.List{}, &notice.List{}
	source.Raise(notice.Notice{Key: notice.Key{Kind: kindSkippedTable, Table: "waiting"}})
	node := class.Node{Cluster: boards{byName: map[string]*notice.List{"shop": source, "lake": sink}}}
	(&connector{Sink: cfg}).noteUnusedOverrides(node, []ownership.Topic{{Name: "orders"}})
	if all := sink.All(); len(all) != 1 || all[0].Subject != "wrong" {
		t.Errorf("the notices are %v", all)
	}
}

func TestRebuildOfARemovedTopicLosesItsNotice(t *testing.T) {
	board := &notice.List{}
	for _, path := range []string{"silver/kept", "silver/removed"} {
		board.Raise(notice.Notice{Key: rebuild.NoticeKey(rebuild.KindRunning, path)})
	}

	s := &connector{Sink: &config.Sink{Name: "c"}}
	node := class.Node{Cluster: boards{byName: map[string]*notice.List{"c": board}}}
	s.endFormerRebuilds(node, []ownership.Task{{ID: ownership.TaskID{Kind: ownership.TableTask, Table: "silver/kept"}}})
	if open := board.Keys(rebuild.KindRunning); len(open) != 1 || open[0].Table != "silver/kept" {
		t.Errorf("the open notices are %v", open)
	}
}
