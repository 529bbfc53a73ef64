package eventstores

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/api/events"
	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/eventmodel"
)

// TestStreamOverGaps checks that a stream ends where compaction has removed events, and not at the marker of a stranger's transaction.
func TestStreamOverGaps(t *testing.T) {
	event := func(offset int64) connectors.Record {
		value, err := (&eventmodel.Event{
			ID:            "e",
			Type:          "Noted",
			AggregateType: "line",
			AggregateID:   "1",
			Version:       1,
			CreatedAt:     time.Now(),
		}).Encode()
		if err != nil {
			t.Fatal(err)
		}

		return connectors.Record{
			Topic:   "t",
			Offset:  offset,
			Key:     []byte("line/1"),
			Value:   value,
			Headers: []connectors.Header{{Key: eventmodel.HeaderAt, Value: fmt.Append(nil, offset)}},
		}
	}

	handed := 0
	f := stream{
		cfg:  &config.EventStore{Name: "log", Topic: "t"},
		next: map[int32]int64{},
		gaps: &gaps{},
		each: func(list []events.Placed) error { handed += len(list); return nil },
	}

	err := f.hand([]connectors.Record{event(1), {Topic: "t", Offset: 4}, event(5), event(8), event(9)})
	if handed != 2 || events.Status(err) != http.StatusGone || !strings.HasSuffix(err.Error(), "after=log-0@7") || f.gaps.end("t", 0) != 8 {
		t.Errorf("after %d events: %v", handed, err)
	}
}
