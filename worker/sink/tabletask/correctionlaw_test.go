package tabletask

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math/big"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta/cdf"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/gold"
	"sluice.io/sluice/worker/sink/sinktest"
)

const (
	storyTable = "silver/a"
	// greatestN passes every filter of a story.
	greatestN = 9
)

// account is a row of the law's source table.
type account struct {
	org   string
	id, n int
	cents int
	// code and note are JSON. note is empty in a row from before that column.
	code, note string
}

// story is a source table and the properties of its sink, which change at random. It is also the model of the silver table.
type story struct {
	*rand.Rand
	records  int
	accounts []account

	// keyColumns is 0 without a key, 1 for (id), and 2 for (org, id).
	keyColumns int
	// codeType is the type of the column code in Kafka Connect's notation.
	codeType            string
	strays              int
	hasNote, hasSchemas bool

	factor, minimum int
	isRenamed       bool
}

// event returns a record as a word for rig.send. An image may be nil.
func (s *story) event(op string, before, after *account) string {
	s.records++
	e := cdctest.Event{Op: op, Before: s.image(before), After: s.image(after), Table: "a", LSN: s.records}
	e.TsMs = time.Now().UnixMilli() + int64(s.records)
	if s.hasSchemas {
		e.Fields = s.fields()
	}

	a := after
	if a == nil {
		a = before
	}
	keys := []string{"", fmt.Sprintf(`{"id":%d}`, a.id), fmt.Sprintf(`{"org":%q,"id":%d}`, a.org, a.id)}
	return keys[s.keyColumns] + "|" + e.String()
}

func (s *story) fields() string {
	fields := `{"field":"id","type":"int64"},{"field":"org","type":"string"},{"field":"n","type":"int64"},` +
		`{"field":"price","type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}},` +
		fmt.Sprintf(`{"field":"code","type":%q,"optional":true}`, s.codeType)
	if s.hasNote {
		fields += `,{"field":"note","type":"string","optional":true}`
	}
	return fields
}

// encodedPrice returns the JSON that Debezium sends for a decimal.
func (a *account) encodedPrice() string {
	return `"` + base64.StdEncoding.EncodeToString([]byte{byte(a.cents >> 8), byte(a.cents)}) + `"`
}

func (s *story) image(a *account) string {
	if a == nil {
		return ""
	}

	code := s.storedCode(a)
	if !s.hasSchemas && s.codeType != "string" {
		code = a.code
	}

	members := fmt.Sprintf(`"id":%d,"org":%q,"n":%d,"price":%s,"code":%s`, a.id, a.org, a.n, a.encodedPrice(), code)
	switch {
	case a.note != "":
		members += `,"note":` + a.note
	case s.hasNote:
		members += `,"note":null`
	}
	return "{" + members + "}"
}

// storedCode returns the JSON of a code in a column of the source's present type.
func (s *story) storedCode(a *account) string {
	isText := strings.HasPrefix(a.code, `"`)
	switch {
	case s.codeType == "string" && !isText:
		return `"` + a.code + `"`
	case s.codeType != "string" && isText:
		return "null"
	}
	return a.code
}

func (s *story) number() string {
	if s.codeType == "double" {
		return fmt.Sprint(1234567+s.IntN(9), ".5")
	}
	return fmt.Sprint(40012 + s.IntN(9))
}

// nextCode returns a value for the column code. Only a table with a key and without schemas gets texts among its numbers.
func (s *story) nextCode() string {
	mayStray := s.keyColumns > 0 && !s.hasSchemas
	switch {
	case s.codeType == "string":
		return fmt.Sprintf(`"1Z%d"`, s.IntN(100))
	case mayStray && s.IntN(4) == 0:
		return `"n/a"`
	case mayStray && s.strays < 2 && s.IntN(10) == 0:
		s.strays++
		return `"X"`
	}

	return s.number()
}

// write inserts or updates a random row, and returns its event.
func (s *story) write(n int, code string) string {
	next := account{org: string(rune('a' + s.IntN(3))), id: 1 + s.IntN(6), n: n, cents: 300 + s.IntN(900), code: code}
	if s.IntN(4) == 0 { // Such a row is never updated, so only a correction changes it.
		next.id = 100 + s.records
	}
	if s.hasNote {
		next.note = fmt.Sprintf(`"note%d"`, s.IntN(10))
	}

	i := slices.IndexFunc(s.accounts, func(a account) bool { return a.id == next.id && (s.keyColumns < 2 || a.org == next.org) })
	if i < 0 {
		s.accounts = append(s.accounts, next)
		return s.event("c", nil, &next)
	}

	old := s.accounts[i]
	if s.keyColumns == 1 { // A table is left to the operator if such an update has changed a column of its later key.
		next.org = old.org
	}
	s.accounts[i] = next
	return s.event("u", &old, &next)
}

// change inserts, updates or deletes a row, and returns its event.
func (s *story) change() string {
	if len(s.accounts) == 0 || s.IntN(4) > 0 {
		return s.write(s.IntN(greatestN+1), s.nextCode())
	}

	i := s.IntN(len(s.accounts))
	old := s.accounts[i]
	s.accounts = slices.Delete(s.accounts, i, i+1)
	return s.event("d", &old, nil)
}

// begin returns the first events. The first value of the column code is a number, apart from placeholders.
func (s *story) begin() (events []string) {
	s.factor = 1
	s.keyColumns = min(1, s.IntN(3))
	s.hasSchemas = s.IntN(3) == 0
	s.codeType = []string{"int32", "double"}[s.IntN(2)]

	if s.keyColumns > 0 && !s.hasSchemas && s.IntN(2) == 0 {
		events = append(events, s.write(greatestN, `""`))
	}
	return append(events, s.write(greatestN, s.number()))
}

// alterCode makes the column code text, and returns enough events with codes to show that even without a schema.
func (s *story) alterCode() (events []string) {
	if s.keyColumns == 0 || s.codeType == "string" { // Without a key, a type is left to the operator.
		return nil
	}

	s.codeType = "string"
	for range 3 + s.records/90 {
		events = append(events, s.write(greatestN, s.nextCode()))
	}
	return events
}

// next changes the source or the sink, and returns the events that follow.
func (s *story) next() (events []string) {
	switch s.IntN(12) {
	case 0:
		s.keyColumns = min(2, s.keyColumns+1)
	case 1, 2:
		s.factor = 1 + s.IntN(3)
	case 3, 4:
		s.minimum = s.IntN(3) * 3
	case 5:
		s.isRenamed = !s.isRenamed
	case 6:
		s.hasNote = true
	case 7:
		s.hasSchemas = s.hasSchemas || s.IntN(2) == 0
	case 8:
		events = s.alterCode()
	}

	for range []int{1, 2, 6, 30}[s.IntN(4)] {
		events = append(events, s.change())
	}
	return events
}

func (s *story) column() string {
	if s.isRenamed {
		return "m"
	}
	return "n"
}

func (s *story) settings() string {
	settings := fmt.Sprintf("silver.columns.computed={'gross':after.%s*%d}", s.column(), s.factor)
	if s.minimum > 0 && s.keyColumns > 0 {
		settings += fmt.Sprintf(" silver.filter=after.%s>=%d", s.column(), s.minimum)
	}
	if s.isRenamed {
		settings += " silver.columns.renames=n:m"
	}
	return settings
}

// expected returns what a new sink would store, and the sum of its column gross.
func (s *story) expected() (all []storyRow, total int) {
	for _, a := range s.accounts {
		if a.n < s.minimum && s.keyColumns > 0 {
			continue
		}

		price := a.encodedPrice()
		if s.hasSchemas {
			price = fmt.Sprintf(`"%d.%02d"`, a.cents/100, a.cents%100)
		}

		row := storyRow{"org": []byte(`"` + a.org + `"`), "price": []byte(price), "code": []byte(s.storedCode(&a)), "note": []byte(a.note)}
		for column, n := range map[string]int{"id": a.id, s.column(): a.n, "gross": a.n * s.factor} {
			row[column] = fmt.Append(nil, n)
		}

		all = append(all, row)
		total += a.n * s.factor
	}

	return all, total
}

// storyRow has the JSON of a row's values.
type storyRow map[string]json.RawMessage

// spell returns some columns of rows as sorted lines, in which equal numbers are alike and NULLs are left out.
func spell(all []storyRow, columns ...string) string {
	var lines []string
	for _, row := range all {
		line := ""
		for _, column := range columns {
			value := string(row[column])
			if number, isNumber := new(big.Rat).SetString(value); isNumber {
				value = number.RatString()
			}
			if value != "" && value != "null" {
				line += " " + column + "=" + value
			}
		}

		lines = append(lines, line)
	}

	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

func storyRows(r *rig, batch rows.Batch, of schema.Schema) []storyRow {
	all := make([]storyRow, batch.Record.NumRows())
	for i := range all {
		r.Must(json.Unmarshal(expect.Must(columnar.AppendCanonicalJSON(nil, batch.Record, of, i)), &all[i]))
	}
	return all
}

func storedRows(r *rig, path string) (all []storyRow) {
	s := r.Snapshot(path)
	for batch, err := range rows.Scan(r.ctx, s, rows.Options{}) {
		r.Must(err)
		all = append(all, storyRows(r, batch, s.Schema())...)
	}
	return all
}

// fedRows returns the rows of a consumer that has applied each version of the change data feed by the columns org and id.
func fedRows(r *rig) (all []storyRow) {
	s := r.Snapshot(storyTable)
	copies, newest := map[string]int{}, map[string]storyRow{}
	for version := range s.Version + 1 {
		o := cdf.Options{From: version, To: version}
		of := expect.Must(cdf.Schema(expect.Must(cdf.Shape(r.ctx, s.Table(), o)), o))

		for batch, err := range cdf.Read(r.ctx, s.Table(), o) {
			r.Must(err)
			for _, row := range storyRows(r, rows.Batch{Record: batch.Record}, of) {
				key := string(row["org"]) + string(row["id"])
				if kind := strings.Trim(string(row["_change_type"]), `"`); kind == cdf.Delete || kind == cdf.PreUpdate {
					copies[key]--
					continue
				}

				copies[key]++
				newest[key] = row
			}
		}
	}

	for key, n := range copies {
		expect.Equal(r.T, n >= 0, true, "the feed deletes only what it has inserted", key)
		all = append(all, slices.Repeat([]storyRow{newest[key]}, max(n, 0))...)
	}
	return all
}

// crashSoon restarts the task, and lets all its requests fail after some have succeeded.
func (s *story) crashSoon(r *rig) {
	r.stop()
	left := make(chan struct{}, 150)
	for range s.IntN(cap(left)) {
		left <- struct{}{}
	}

	r.owner.Requests.Before(storetest.Any, func(context.Context, storetest.Request) error {
		select {
		case <-left:
			return nil
		default:
			return errLake
		}
	})

	r.start(s.settings())
	sinktest.Pass(time.Second)
	r.crash()
}

// send appends some events in batches of a random size. The task may merge each alone, or several at once, or crash.
func (s *story) send(r *rig, events []string) {
	crashes := s.IntN(6) == 0
	r.start(s.settings())
	if crashes {
		r.stop()
	}

	for batch := range slices.Chunk(events, max([]int{1, 3, 100}[s.IntN(3)], len(events)/4)) {
		r.send("t", 0, strings.Join(batch, " "))
		sinktest.Pass(time.Duration(s.IntN(3)) * time.Second)
	}

	if crashes {
		s.crashSoon(r)
	}
}

// startGold returns a function that updates two gold tables, unless the silver table does not exist yet.
func startGold(r *rig) (update func()) {
	var maintainers []*gold.Maintainer
	for path, query := range map[string]string{
		"gold/rows":  "SELECT org, id, price, code, gross FROM silver.a",
		"gold/total": "SELECT sum(gross) AS n FROM silver.a",
	} {
		m := expect.Must(gold.New(gold.Options{Connector: path, Lake: r.Lake, Path: path, Query: query}))
		r.T.Cleanup(m.Close)
		maintainers = append(maintainers, m)
	}

	return func() {
		if r.Snapshot(storyTable) == nil {
			return
		}

		for _, m := range maintainers {
			_, err := m.Step(r.ctx)
			r.Must(err)
		}
	}
}

// Whatever happens to the columns, the key, the properties and the task, a table ends as a new sink would build it, and nobody repairs it.
// Gold tables and a consumer of the change data feed agree with it.
func TestATableCorrectsItself(t *testing.T) {
	seeds := 24
	if testing.Short() {
		seeds = 6
	}

	for seed := range uint64(seeds) {
		settings := "silver.change.data.feed=true silver.path=" + []string{storyTable, "silver/${table}"}[seed%2]
		simulateCase(t, fmt.Sprint(seed), settings, func(t *testing.T, r *rig) {
			s := &story{Rand: rand.New(rand.NewPCG(seed, 0))}
			updateGold := startGold(r)

			s.send(r, s.begin())
			for range 16 {
				s.send(r, s.next())
				updateGold()
			}

			// The table learns of the latest change from a row that passes the filter.
			s.send(r, []string{s.write(greatestN, s.nextCode())})
			r.mergeAll(s.settings())
			updateGold()

			want, total := s.expected()
			inGold := []string{"org", "id", "price", "code", "gross"}
			inSilver := slices.Concat(inGold, []string{"n", "m", "note"})

			expect.Equal(t, spell(storedRows(r, storyTable), inSilver...), spell(want, inSilver...), "silver")
			expect.Equal(t, spell(fedRows(r), inSilver...), spell(want, inSilver...), "the change data feed")
			expect.Equal(t, spell(storedRows(r, "gold/rows"), inGold...), spell(want, inGold...), "gold")
			expect.Equal(t, spell(storedRows(r, "gold/total"), "n"), fmt.Sprint(" n=", total), "the sum in gold")

			r.WantOpenLetters("")
			for _, n := range r.Notices.All() {
				isTrue := (n.Kind == "schemas-missing" && !s.hasSchemas) || (n.Kind == "value-rescued" && s.strays > 0 && s.codeType != "string")
				expect.Equal(t, isTrue || n.Information, true, n)
			}
		})
	}
}
