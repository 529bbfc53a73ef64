package formats

import (
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
)

func TestAdviceToAppendSetsTheFormatOfAConnectorWithOneTopic(t *testing.T) {
	t.Parallel()
	for topics, want := range map[string]string{"t": "cdc.format=append", "t,u": "topic.override.t.cdc.format=append"} {
		decoder, err := Default().New("auto", cdc.Options{Config: map[string]string{"name": "c", "topics": topics}})
		if err != nil {
			t.Fatal(err)
		}

		_, err = decoder.Decode(nil, &connectors.Record{Topic: "t", Value: []byte(`{"page":"/"}`)})
		if !strings.Contains(fmt.Sprint(err), "sluice connector put c --patch "+want) {
			t.Errorf("topics=%s: the error is %v, want it to set %s", topics, err, want)
		}
	}
}
