package cdc

import "testing"

func TestAdviceToAppendSetsTheFormatOfAConnectorWithOneTopic(t *testing.T) {
	t.Parallel()
	for topics, want := range map[string]string{"t": "cdc.format=append", "t,u": "topic.override.t.cdc.format=append"} {
		o := Options{Config: map[string]string{"name": "c", "topics": topics}}
		if got := o.appendCommand("t"); got != "sluice connector put c --patch "+want {
			t.Errorf("topics=%s: got %s, want it to set %s", topics, got, want)
		}
	}
}
