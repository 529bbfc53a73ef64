package erase

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/privacy/scrub"
)

// Suppose that user.id=7 is erased, and that a record with the key 7 was cut off before that member. The key may be the user's, or the
// number of somebody else's order. So the record is only a *suspect*: the receipt names it, and the operator can erase it by its ID.

// maxSuspects limits the records that a receipt names.
const maxSuspects = 50

// noteSuspect notes a record that cannot be decoded and is not erased, if it mentions a value.
func (ws *whereSearch) noteSuspect(r *connectors.Record) {
	if ws.hasRoomFor(r) && ws.selection.IsMentionedIn(r) {
		ws.suspects = append(ws.suspects, r.EventID())
	}
}

// hasRoomFor reports whether a record can be added to the suspects.
func (sr *search) hasRoomFor(r *connectors.Record) bool {
	return len(sr.suspects) < maxSuspects && !slices.Contains(sr.suspects, r.EventID())
}

// inDamagedLetters reports the suspects of an erasure by key.
func (sr *search) inDamagedLetters(ctx context.Context) error {
	if sr.found.Unknown == 0 {
		return nil
	}

	// An erasure by ID reaches only the table's own topics.
	own := scope{topics: sr.sc.topics, otherNames: sr.sc.otherNames}
	if err := own.keepOwnTopics(ctx, sr.Node, sr.own); err != nil {
		return err
	}

	err := sr.readLetters(ctx, own.topics, func(r *connectors.Record) error {
		if sr.hasRoomFor(r) && sr.isUnattributed(r) && sr.mentionsKey(r) {
			sr.suspects = append(sr.suspects, r.EventID())
		}
		return nil
	})

	if len(sr.suspects) > 0 {
		slices.Sort(sr.suspects) // The files of the dead letters have no order.
		sr.miss("%s", sr.describeSuspects())
	}
	return err
}

// isUnattributed reports whether a record is text that the erasure leaves, because neither its key nor its value can be decoded.
func (sr *search) isUnattributed(r *connectors.Record) bool {
	if len(r.Value) == 0 || scrub.IsOpaque(r) || sr.found.Records.Has(r.Topic, r.Partition, r.Offset) {
		return false
	}

	_, err := sr.dec.Decode(nil, r)
	poison, isPoison := connectors.IsPoison(err)
	return isPoison && poison.Stage != connectors.StageTransform && sr.recordKey(r).IsZero()
}

// maxGuesses limits the keys that are tried for one record.
const maxGuesses = 1000

// mentionsKey reports whether a damaged record mentions all values of one of the keys. The order has only hashes of whole keys, so the
// record's values are combined: for {"tenant":1,"id":"ann the guesses include tenant=1,id=ann.
func (sr *search) mentionsKey(r *connectors.Record) bool {
	mentions := scrub.Mentions(r)
	guesses := []map[string]string{{}}
	for _, column := range sr.table.Columns() {
		guesses = extendGuesses(guesses, column, append(scrub.MemberValues(string(r.Value), column), mentions...))
	}

	return slices.ContainsFunc(guesses, func(key map[string]string) bool {
		h, err := sr.table.Parse(key)
		return err == nil && (has(sr.keys, h) || sr.given[h])
	})
}

// extendGuesses combines some partial keys with each value of a further column. The first values have priority.
func extendGuesses(guesses []map[string]string, column string, values []string) (longer []map[string]string) {
	isTried := map[string]bool{}
	for _, value := range values {
		if len(longer) == maxGuesses {
			break
		}
		if isTried[value] {
			continue
		}
		isTried[value] = true

		for _, guess := range guesses[:min(len(guesses), maxGuesses-len(longer))] {
			key := maps.Clone(guess)
			key[column] = value
			longer = append(longer, key)
		}
	}

	return longer
}

// describeSuspects returns a phrase about the suspects, with the command that erases them.
func (sr *search) describeSuspects() string {
	words := []string{"sluice", "table", "erase", sr.own.Path()}
	for _, id := range sr.suspects {
		words = append(words, "--where", lakeformat.ColEventID+"="+id)
	}

	text := fmt.Sprintf("records that cannot be decoded, but mention a value in their key, headers or text: read them in %s, and run `%s` "+
		"without those of other people", deadletter.Path, notice.Command(append(words, "--yes")...))
	if len(sr.suspects) == maxSuspects {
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
	if err := ws.readLetters(ctx, ws.sc.topics, ws.takeLetterByID); err != nil {
		return nil, err
	}
	if len(ws.seen) == 0 {
		return nil, refusal{fmt.Errorf("%s selects only records that cannot be decoded, and the topics of %s have none with these IDs; "+
			"nothing was erased. Select other events by a column of the source", lakeformat.ColEventID, ws.own.Path())}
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

// takeLetterByID is takeByID for a dead letter that bronze may lack. An opaque one may be intact, since its schema is only in bronze.
func (ws *whereSearch) takeLetterByID(r *connectors.Record) error {
	id := scrub.Hash(r.EventID())
	if !has(ws.given, id) || ws.seen[id] || scrub.IsOpaque(r) {
		return nil
	}
	return ws.takeByID(r, false)
}
