package cli

import (
	"regexp"
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/broker"
)

func TestWhyListsOnlyTheDeadLettersOfItsKey(t *testing.T) {
	t.Parallel()
	s := newShop(t, "shop.a")
	s.br.Topic("events", 1)
	for _, key := range []string{`{"id":7}`, `{"id":77}`, "8"} {
		s.br.Put(broker.Rec("shop.a", 0, key, `{"cut":`), broker.Rec("events", 0, key, `{"cut":`))
	}

	const withSchema = `{"schema":{"type":"struct","fields":[{"field":"id","type":"int32"}]},"payload":{"id":6}}`
	s.br.Put(broker.Rec("shop.a", 0, withSchema, `{"cut":`))
	s.insert("shop.a", 4)
	s.br.Put(broker.Rec("events", 0, "", `{"id":1}`))

	s.run(0, "connector create shop topics=shop.a commit.interval.ms=50")
	s.run(0, "connector create events topics=events cdc.format=append silver.keys=id commit.interval.ms=50")
	s.awaitRows("silver/shop.a", 4)
	s.awaitRows("silver/events", 1)

	s.run(0, "table why silver/shop.a --key id=6", "dead letter:")
	for _, why := range []string{"table why silver/shop.a --key id=", "table why silver/events --key id="} {
		s.run(0, why+"7", "dead letter:", "!(?s)dead letter:.*dead letter:")
		s.run(0, why+"8", "dead letter:", "!(?s)dead letter:.*dead letter:")
		s.run(2, why+"9", "has no row with the key", "sluice connector letters", "!dead letter:")
	}
}

func TestAdviceErasesATruncatedRecordWithoutBronze(t *testing.T) {
	t.Parallel()
	s := newVisits(t, "bronze.enabled=false")
	s.br.Put(broker.Rec("visits", 1, "05", `{"mail":"ann@","zip":"0`), broker.Rec("visits", 1, "06", `{"mail":"bob@","zip":"0`))
	s.sendVisits(13, 24)
	s.awaitRows("silver/visits", 24)

	receipt := s.run(1, "table erase silver/visits --where zip=05 --yes", "incomplete", "_event_id=visits-1-5", "!visits-1-6")
	fix := regexp.MustCompile("table erase [^`]*").FindString(receipt)
	s.run(0, strings.ReplaceAll(fix, "'", "")+" --where _event_id=visits-0-0", "done", "NOT FOUND: 1 of 2")
	s.wantMatches("n > 0", 17)
	s.run(0, "table erase silver/visits --where zip=05 --yes", "done")
	s.run(1, "table erase silver/visits --where zip=06 --yes", "_event_id=visits-1-6")
}
