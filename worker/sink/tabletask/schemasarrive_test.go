package tabletask

import (
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/lifecycle"
)

// These are types of Kafka Connect, without their field names.
const (
	dateType    = `"type":"int32","name":"io.debezium.time.Date"`
	decimalType = `"type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}`
	microsType  = `"type":"int64","name":"io.debezium.time.MicroTimestamp"`
	intType     = `"type":"int32"`
)

// converters writes the events of a table with the key id and the column v, at first without schemas.
type converters struct {
	idType, valueType string
	position          int
	hasSchemas        bool
}

func (c *converters) event(op, id, value string) string {
	c.position++
	key, row := `{"id":`+id+`}`, fmt.Sprintf(`{"id":%s,"v":%s}`, id, value)
	e := cdctest.Event{Table: "a", Op: op, LSN: c.position, After: row}
	if op == "d" {
		e.Before, e.After = row, ""
	}

	if c.hasSchemas {
		idField := `{` + c.idType + `,"field":"id"}`
		e.Fields = idField + `,{` + c.valueType + `,"optional":true,"field":"v"}`
		key = fmt.Sprintf(`{"schema":{"type":"struct","fields":[%s]},"payload":%s}`, idField, key)
	}
	return key + "|" + e.String() + " "
}

const salt = "0123456789abcdef"

func TestMaskedValuesAreDecodedWhenSchemasArrive(t *testing.T) {
	for name, c := range map[string]struct{ typ, sent, text string }{
		"date":      {dateType, "19037", "2022-02-14"},
		"decimal":   {decimalType, `"ASw="`, "3.00"},
		"timestamp": {microsType, "1000000", "1970-01-01 00:00:01.000000"},
		"array":     {`"type":"array","items":{` + decimalType + `}`, `["ASw="]`, "4:3.00"},
	} {
		t.Run(name, func(t *testing.T) {
			withBothRouters(t, " silver.columns.mask=v silver.columns.mask.salt="+salt+" ", func(_ *testing.T, r *rig) {
				s := converters{idType: intType, valueType: c.typ}
				r.send("t", 0, s.event("c", "1", c.sent))
				r.mergeAll("")

				s.hasSchemas = true
				r.send("t", 0, s.event("c", "2", c.sent))
				r.mergeAll("")
				want := fmt.Sprintf("1:%s 2:%[1]s", smt.MaskOf(c.text, salt))
				r.WantRows("s/a", want, "id", "v")
				r.wantLive("s/a", 1)

				r.submit("s/a", lifecycle.Rebuild)
				r.mergeAll("")
				r.send("t", 0, s.event("u", "2", c.sent))
				r.mergeAll("")
				r.WantRows("s/a", want, "id", "v")
				r.wantLive("s/a", 2)
				r.WantNotices("")
			})
		})
	}
}

func TestARebuildTakesNoEncodedMasksFromTheChangeCache(t *testing.T) {
	simulate(t, "silver.columns.mask=v silver.columns.mask.salt="+salt, func(_ *testing.T, r *rig) {
		s := converters{idType: intType, valueType: dateType}
		r.send("t", 0, s.event("c", "1", "19037"))
		late := s.event("c", "3", "19037")
		s.hasSchemas = true
		r.send("t", 0, s.event("c", "2", "19037"))
		r.open("")
		expect.Equal(r.T, r.stepUntilIdle(), errRestart)

		for _, input := range r.open("").inputs {
			input.cache.Subscribe(&input.Subscriber)
		}
		r.owner.Append("t", 1, late)
		r.Must(r.stepUntilIdle())
		r.WantRows("s/a", strings.TrimSpace(strings.Repeat(smt.MaskOf("2022-02-14", salt)+" ", 3)), "v")
	})
}

func TestMasksThatStayEncodedAreReported(t *testing.T) {
	simulate(t, manualRebuilds+"silver.columns.mask=v silver.columns.mask.salt="+salt, func(_ *testing.T, r *rig) {
		s := converters{idType: intType, valueType: dateType}
		r.send("t", 0, s.event("c", "1", "19037"))
		s.hasSchemas = true
		r.send("t", 0, s.event("c", "2", "19037"))
		r.mergeAll("")
		r.WantNotices("schemas-missing:s/a")
	})
}

func TestSchemasRebuildNoTableThatHadNothingToDecode(t *testing.T) {
	for name, settings := range map[string]string{"plain": "", "masked": "silver.columns.mask=v silver.columns.mask.salt=" + salt} {
		simulateCase(t, name, settings, func(_ *testing.T, r *rig) {
			s := converters{idType: intType, valueType: intType}
			r.send("t", 0, s.event("c", "1", "19037"))
			s.hasSchemas = true
			r.send("t", 0, s.event("c", "2", "19037"))
			r.mergeAll("")

			s.valueType = dateType // The source has changed the type, which says nothing about the earlier values.
			r.send("t", 0, s.event("c", "3", "19037"))
			r.mergeAll("")
			r.wantLive("s/a", 0)
		})
	}
}

func TestAKeyIsDecodedWhenSchemasArrive(t *testing.T) {
	masked := " silver.columns.mask=id silver.columns.mask.salt=" + salt + " "
	days := []string{"19037", "19038", "19039"}
	for name, c := range map[string]struct {
		settings, typ string
		ids           []string
	}{
		"date":        {"", dateType, days},
		"timestamp":   {"", microsType, []string{"1000000", "2000000", "3000000"}},
		"decimal":     {"", decimalType, []string{`"ASw="`, `"AS0="`, `"AS4="`}},
		"masked date": {masked, dateType, days},
	} {
		t.Run(name, func(t *testing.T) {
			withBothRouters(t, c.settings, func(t *testing.T, r *rig) {
				s := converters{idType: c.typ, valueType: intType}
				r.send("t", 0, s.event("c", c.ids[0], "1")+s.event("c", c.ids[1], "2")+s.event("c", c.ids[2], "3"))
				r.mergeAll("")

				s.hasSchemas = true
				r.send("t", 0, s.event("u", c.ids[0], "4")+s.event("d", c.ids[1], "2"))
				r.mergeAll("")
				r.WantRows("s/a", "3 4", "v")
				expect.Equal(t, r.Notice(apitypes.KindRebuildAbandoned, "s/a").Text, "")

				r.send("t", 0, s.event("u", c.ids[2], "5"))
				r.mergeAll("")
				r.WantRows("s/a", "4 5", "v")
				r.wantLive("s/a", 1)
				r.WantOpenLetters("")
				r.WantNotices("")
			})
		})
	}
}

func TestEachKindOfValueIsDecodedWhenSchemasArrive(t *testing.T) {
	array := func(element string) string { return `"type":"array","items":{` + element + `,"optional":true}` }
	for name, c := range map[string]struct{ typ, sent, want string }{
		"a date of any name": {dateType, "19037", "2022-02-14"},
		"a time of day":      {`"type":"int32","name":"io.debezium.time.Time"`, "1500", "1500000"},
		"decimals":           {array(decimalType), `["ASw=",null]`, "[3.00,null]"},
		"dates":              {array(dateType), `[19037]`, `["2022-02-14"]`},
		"integers":           {array(intType), `[1,2]`, "[1,2]"},
		"texts":              {array(`"type":"string"`), `["a","1"]`, `["a","1"]`},
		"doubles":            {array(`"type":"double"`), `[1.0,2.5,1.0E10]`, `[1,2.5,1e+10]`},
	} {
		simulateCase(t, name, "", func(_ *testing.T, r *rig) {
			s := converters{idType: intType, valueType: c.typ}
			r.send("t", 0, s.event("c", "1", c.sent))
			r.mergeAll("")

			s.hasSchemas = true
			r.send("t", 0, s.event("c", "2", c.sent))
			r.mergeAll("")
			r.WantRows("s/a", c.want+" "+c.want, "v")
			r.wantLive("s/a", 1)
			r.WantNotices("")
		})
	}
}
