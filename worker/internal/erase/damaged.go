package erase

import (
	"context"
	"fmt"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/internal/privacy/scrub"
	"sluice.io/sluice/worker/silver/evolve"
)

// Suppose that user.id=7 is erased, and that a record with the key 7 was cut off before that member. The key may be the user's, or the
// number of somebody else's order. So the record is only a *suspect*: the receipt names it, and the operator can erase it by its ID.

// maxSuspects limits the records that a receipt names.
const maxSuspects = 50

// noteSuspect notes a record that cannot be decoded and is not erased, if it mentions a value.
func (ws *whereSearch) noteSuspect(r *connectors.Record) {
	if len(ws.suspects) < maxSuspects && ws.selection.IsMentionedIn(r) && !slices.Contains(ws.suspects, r.EventID()) {
		ws.suspects = append(ws.suspects, r.EventID())
	}
}

// describeSuspects returns a phrase about the suspects, with the command that erases them.
func (ws *whereSearch) describeSuspects() string {
	words := []string{"sluice", "table", "erase", ws.own.Path()}
	for _, id := range ws.suspects {
		words = append(words, "--where", evolve.ColEventID+"="+id)
	}

	text := fmt.Sprintf("records that cannot be decoded, but mention a value in their key, headers or text: read them in %s, and run `%s` "+
		"without those of other people", deadletter.Path, notice.Command(append(words, "--yes")...))
	if len(ws.suspects) == maxSuspects {
		text += ". There may be more, so repeat this erasure afterwards"
	}
	return text
}

// searchIDs is searchWhere for an order whose values are the IDs of records.
func (ws *whereSearch) searchIDs(ctx context.Context) (*found, error) {
	ws.selection.Column = scrub.ByID()
	if err := ws.eachRecord(ctx, ws.scrubber, ws.takeByID); err != nil {
		return nil, err
	}
	if len(ws.seen) == 0 {
		return nil, refusal{fmt.Errorf("%s selects only records that cannot be decoded, and the topics of %s have none with these IDs; "+
			"nothing was erased. Select other events by a column of the source", evolve.ColEventID, ws.own.Path())}
	}

	if err := ws.storeBan(ctx); err != nil {
		return nil, err
	}
	if err := ws.restartAppenders(ctx, ws.sc); err != nil {
		return nil, err
	}

	ws.noteNotFound()
	ws.found.Records.Sort()
	ws.found.Selection = &ws.selection
	return &ws.found, nil
}

// takeByID notes a record if the order has its ID, and it cannot be decoded.
func (ws *whereSearch) takeByID(r *connectors.Record, wasDecoded bool) error {
	if wasDecoded || r.Value == nil {
		return nil
	}

	rest, err := ws.scrubber.WithoutEvents(r, &ws.selection)
	if err == nil && rest == nil {
		ws.seen[scrub.Hash(r.EventID())] = true
		ws.newestMs = max(ws.newestMs, r.TimestampMs)
		ws.found.Records.Add(r.Topic, r.Partition, r.Offset)
	}
	return err
}
