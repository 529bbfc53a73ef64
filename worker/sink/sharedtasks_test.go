package sink

import (
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/worker/layout"
)

func TestOnlyATableWithTopicsOfItsOwnIsAdvisedToLeaveItsTask(t *testing.T) {
	t.Parallel()

	const shared = "**6 topics share one task, * in s/${table}."
	fed := map[string]string{"p.x.a": "a", "p.y.a": "a", "p.x.b": "b c", "p.x.c": "c", "p.x.all": "d", "p.x.new": ""}
	for settings, want := range map[string]string{
		"cdc.format=auto":    shared + "* --patch topic.override.p.x.a.silver.path=s/a topic.override.p.y.a.silver.path=s/a`*",
		"cdc.format=maxwell": shared + " true shared-task}]",
		noBronze:             "[]",
	} {
		s := newEmptyScene(t, "topics=p.x.a,p.y.a,p.x.b,p.x.c,p.x.all,p.x.new silver.path=s/${table} "+settings)
		for topic, tables := range fed {
			for table := range strings.FieldsSeq(tables) {
				s.addTxn(s.progressOf(topic), layout.Of(s.sink.Sink, topic).Mark("s/"+table), 0)
			}
		}
		wantText(t, fmt.Sprint(s.sink.Check(config.WithConnections(t.Context()), s.node)), want, settings)
	}
}

func TestValidationWarnsOfARouterInFrontOfAConditionalMask(t *testing.T) {
	t.Parallel()

	const masks = "transforms=m transforms.m.type=MaskField$Value transforms.m.fields=zip transforms.m.predicate=p predicates=p " +
		"predicates.p.type=TopicNameMatches predicates.p.pattern=t "
	const routes = "transforms=r,m transforms.r.type=RegexRouter transforms.r.regex=t transforms.r.replacement=x "
	const fits, warns = "predicates.p.pattern=x ", "**the transform m will not hide zip in t, **"
	wantFindings(t, map[string]sceneCase{
		"in front":         {masks, "", routes, warns},
		"behind":           {masks, "", routes + "transforms=m,r", ""},
		"the pattern fits": {masks, "", routes + fits, ""},
		"another route":    {masks + routes + fits, "", "transforms.r.replacement=y", warns},
		"negated":          {masks + fits + "transforms.m.negate=true", "", routes, warns},
		"a new connector":  {masks, "", routes + "name=new", warns},
		"it was accepted":  {masks + routes, "", "commit.interval.ms=900", ""},
	})
}
