package erase

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/privacy/scrub"
	"sluice.io/sluice/worker/silver/table/record"
)

// Users give a value as the table shows it, but a merge may have converted it: a row has 6.5 where its event has "6.50". The _event_id of
// such a row leads to the record, from which a second search learns that spelling.

// paddedTime matches a time as tables print it, if its fraction ends with a zero.
var paddedTime = regexp.MustCompile(`^(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d)(?:\.0+|(\.\d*[1-9])0+)(Z?)$`)

// addTime adds the spelling with which a time is hashed, which lacks those zeros.
func (o *order) addTime(value string) {
	if short := paddedTime.ReplaceAllString(value, "$1$2$3"); short != value {
		o.Masks[scrub.Hash(short)] = scrub.Hash(value)
	}
}

// noteConverted notes the event of a row that has one of the order's values, unless the search has selected its record.
//
// No row shows a spelling that merges convert. If one does, it is another value, which a former transform has replaced in some rows.
func (ws *whereSearch) noteConverted(eventID, given string, hashes []string) {
	if slices.ContainsFunc(hashes, func(hash string) bool { return ws.spellings[hash] }) {
		ws.refuse(fmt.Errorf("the events of some selected rows have another value in %s, which other rows show, such as that of %s; nothing "+
			"was erased. Select the events by the value that they have in bronze", ws.receipt.Where, eventID))
	}

	// If a record has more rows with the value than selected events, one of its other events has another spelling.
	if unmatched, isShared := ws.unmatched[eventID]; isShared {
		ws.unmatched[strings.Clone(eventID)]--
		if unmatched == 0 {
			ws.noteUnexplained(strings.Clone(eventID))
		}
		return
	}

	topic, partition, offset, ok := record.ParseEventID(eventID)
	if ok && !ws.found.Records.Has(topic, partition, offset) && !ws.found.Shared.Has(topic, partition, offset) {
		ws.converted[strings.Clone(eventID)] = given
	}
}

// learnConverted learns the spelling of a value from a record without selected events, if its row has the value.
func (ws *whereSearch) learnConverted(r *connectors.Record, changes []connectors.Change) {
	if len(ws.converted) == 0 || !has(ws.converted, r.EventID()) {
		return
	}

	hash, isSole := ws.column.SoleHashIn(imageOf(&changes[0]))
	if isSole && len(changes) == 1 {
		ws.spellings[hash] = true
		ws.learn(hash, ws.converted[r.EventID()])
	} else {
		ws.noteUnexplained(r.EventID())
	}
}

func (ws *whereSearch) noteUnexplained(eventID string) {
	if len(ws.unexplained) < maxSuspects {
		ws.unexplained = append(ws.unexplained, eventID)
	}
}

func (ws *whereSearch) reportUnexplained() {
	if len(ws.unexplained) > 0 {
		ws.miss("the records %s, whose events spell the value differently from their rows: look them up in bronze, and repeat the erasure "+
			"with their spelling", strings.Join(ws.unexplained, ", "))
	}
}
