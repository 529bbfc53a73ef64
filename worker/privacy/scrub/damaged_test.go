package scrub

import (
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestWhereADamagedRecordMentionsAValue(t *testing.T) {
	t.Parallel()

	s := &Selection{UntilMs: map[string]int64{Hash("7"): 0, Hash("Ann Lee"): 0, Hash("Lee, Ann"): 0, Hash("12:30"): 0, Hash(""): 0}}
	for name, c := range map[string]struct {
		key, header, value string
		want               bool
	}{
		"the whole key":            {key: "Lee, Ann", want: true},
		"a member of the key":      {key: `{"a":1,"id":7}`, want: true},
		"a later header":           {header: "user=7", want: true},
		"a member that is cut off": {value: `{"n":8,"user":"7`, want: true},
		"an element":               {value: `{"users":[8,7],"n`, want: true},
		"a word":                   {value: "user 7 has left", want: true},
		"a field with a space":     {value: "1;Ann Lee|2", want: true},
		"a field with a colon":     {value: "1,12:30\n2", want: true},
		"a complete member":        {value: `{"n":7,"name":"Ann Lee","user":"8`},
		"a part of a word":         {key: "77", header: "7a", value: "7.5,Ann Leeds"},
		"an empty record":          {},
	} {
		headers := []connectors.Header{{Key: "7", Value: []byte("other")}, {Key: "h", Value: []byte(c.header)}}
		expect.Equal(t, s.IsMentionedIn(&connectors.Record{Key: []byte(c.key), Value: []byte(c.value), Headers: headers}), c.want, name)
	}
}

func TestAnIDSelectsOnlyItsOwnDamagedRecord(t *testing.T) {
	t.Parallel()

	const damaged = `{"_event_id":"db-0-3"`
	s, selection := newScrubber(t, appends, "cdc.format=generic"), &Selection{Column: ByID(), UntilMs: map[string]int64{Hash("db-0-3"): 50}}
	for name, c := range map[string]struct {
		offset, ms int64
		value      string
		isErased   bool
	}{
		"the record":                       {3, 50, damaged, true},
		"another offset":                   {4, 50, damaged, false},
		"its offset in a recreated topic":  {3, 51, damaged, false},
		"an event with a member like that": {3, 50, damaged + "}", false},
	} {
		rec := &connectors.Record{Topic: "db", Offset: c.offset, TimestampMs: c.ms, Value: []byte(c.value)}
		expect.Equal(t, expect.Must(s.WithoutEvents(rec, selection)) == nil, c.isErased, name)
	}
}

func TestHeadersAreMentionedBeforeTheWordsOfALongValue(t *testing.T) {
	t.Parallel()

	record := &connectors.Record{Value: []byte("many words"), Headers: []connectors.Header{{Key: "user", Value: []byte("7")}}}
	expect.Equal(t, Mentions(record)[0], "7")
}
