package readertest

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/cdctest"
)

// price is what one record says about the column price.
type price struct {
	id int
	// declared is the type in the record's schema, or "" if it has none.
	declared string
	// sort is a key of literals, and literal is the JSON.
	sort, literal string
}

var literals = map[string][]string{
	"null":        {"null"},
	"integer":     {"0", "-7", "40012", "123456789"},
	"whole":       {"42.0", "12345678.0"},
	"fraction":    {"1.5", "-0.25", "1234567.5", "0.00001"},
	"large":       {"1850000000000000001", "-9007199254740993"},
	"quoted":      {`"17"`, `"-3"`},
	"placeholder": {`""`, `"n/a"`, `"N/A"`},
	"code":        {`"1Z999AA1"`, `"0040013"`, `"JD0146"`, `"a \"b\""`},
}

// sortsOf has the sorts of values that records with each declared type have.
var sortsOf = map[string][]string{
	"":       {"integer", "placeholder", "code", "code", "whole", "null", "quoted", "fraction", "large"},
	"int32":  {"integer", "null"},
	"int64":  {"integer", "large"},
	"double": {"whole", "fraction"},
	"string": {"quoted", "placeholder", "code"},
}

// priceModel follows the manual's rules for the type of the column, one record at a time.
type priceModel struct {
	// typ is "" without a column, a Delta type, "untyped", or "numbers" for text that queries compute with.
	typ      string
	hadLarge bool
	// hadNumbers reports whether the column has had a type of numbers. One that was always text writes doubles with an exponent.
	hadNumbers    bool
	values, codes int
	rows          map[int]price
}

func (m *priceModel) add(p price) {
	m.rows[p.id] = p
	if p.declared == "" {
		m.infer(p.sort)
	} else {
		m.declare(p.declared)
	}

	m.hadNumbers = m.hadNumbers || slices.Contains([]string{"integer", "long", "double"}, m.typ)
	m.hadLarge = m.hadLarge || p.sort == "large"
	switch {
	case p.sort == "code" && p.declared != "":
		m.typ = "string"
	case p.sort == "fraction" && m.typ == "long" && !m.hadLarge:
		m.typ = "double"
	case p.sort == "fraction" && m.typ == "long", p.sort == "large" && m.typ == "double":
		m.typ = "numbers"
	}
}

func (m *priceModel) infer(sort string) {
	if m.typ == "" || (m.typ == "untyped" && sort != "null") {
		m.typ = map[string]string{
			"integer":     "long",
			"large":       "long",
			"whole":       "double",
			"fraction":    "double",
			"quoted":      "string",
			"code":        "string",
			"placeholder": "untyped",
		}[sort]
	}

	if sort == "null" || sort == "placeholder" {
		return
	}

	m.values++
	if sort == "code" {
		m.codes++
	}
	if sort == "code" && m.codes >= 3 && m.codes*100 >= m.values {
		m.typ = "string"
	}
}

func (m *priceModel) declare(declared string) {
	switch {
	case m.typ == "":
		m.typ = map[string]string{"int32": "integer", "int64": "long", "double": "double", "string": "string"}[declared]
	case declared == "int64" && m.typ == "integer":
		m.typ = "long"
	case declared == "double" && (m.typ == "integer" || (m.typ == "long" && !m.hadLarge)):
		m.typ = "double"
	}
}

// cells returns the column's value in each row, and the values that are rescued instead.
func (m *priceModel) cells() (stored, rescued map[int]string) {
	stored, rescued = map[int]string{}, map[int]string{}
	isText := m.typ == "string" || m.typ == "numbers" || m.typ == "untyped"
	for id, p := range m.rows {
		switch double, err := strconv.ParseFloat(p.literal, 64); {
		case !isText && (p.sort == "code" || p.sort == "placeholder"):
			stored[id], rescued[id] = "NULL", plainText(p.literal)
		case !m.hadNumbers && err == nil && strings.Contains(p.literal, "."):
			stored[id] = strconv.FormatFloat(double, 'g', -1, 64)
		default:
			stored[id] = plainText(p.literal)
		}
	}

	return stored, rescued
}

// plainText returns the characters of a JSON string, or the digits of a number without an exponent and trailing zeros.
func plainText(literal string) string {
	if n, isNumber := new(big.Rat).SetString(literal); isNumber {
		return strings.TrimSuffix(strings.TrimRight(n.FloatString(20), "0"), ".")
	}
	text := "NULL"
	_ = json.Unmarshal([]byte(literal), &text) // A value that is null or missing leaves it.
	return text
}

func drawPrices(t *rapid.T) (all []price) {
	types := []string{""}
	if rapid.Bool().Draw(t, "schemas") {
		types = []string{"int32", "int64", "double", "string"}
	}

	for range rapid.IntRange(1, 6).Draw(t, "phases") {
		declared := rapid.SampledFrom(types).Draw(t, "declared")
		for range rapid.IntRange(1, 4).Draw(t, "records") {
			sort := rapid.SampledFrom(sortsOf[declared]).Draw(t, "sort")
			p := price{rapid.IntRange(2, 7).Draw(t, "id"), declared, sort, rapid.SampledFrom(literals[sort]).Draw(t, "literal")}
			all = append(all, p)

			// So many numbers make three or four codes stray values.
			if sort == "integer" && declared == "" && rapid.Bool().Draw(t, "many") {
				all = append(all, slices.Repeat([]price{p}, rapid.IntRange(290, 400).Draw(t, "repeats"))...)
			}
		}
	}

	return all
}

func (p *pipeline) priceEvent(v price) *connectors.Record {
	p.offset++
	position := int(1e12 + p.offset)
	e := cdctest.Event{
		Op:     "c",
		After:  fmt.Sprintf(`{"id":%d,"site":"s%d","price":%s}`, v.id, v.id%2, v.literal),
		LSN:    position,
		Commit: position,
	}
	if p.live[v.id] {
		e.Op = "u"
	}
	if v.declared != "" {
		e.Fields = `{"field":"id","type":"int64"},{"field":"site","type":"string"},{"field":"price","optional":true,"type":"` + v.declared + `"}`
	}

	p.live[v.id] = true
	key := fmt.Appendf(nil, `{"id":%d}`, v.id)
	return &connectors.Record{Topic: "t", Offset: p.offset, TimestampMs: 1e12 + p.offset, Key: key, Value: []byte(e.String())}
}

// pricedRow is the part of a row that the law is about.
type pricedRow struct {
	ID      int             `json:"id"`
	Price   json.RawMessage `json:"price"`
	Rescued string          `json:"_rescued_data"`
}

func (p *pipeline) pricedRow(line string) (row pricedRow) {
	p.must(json.Unmarshal([]byte(line), &row))
	return row
}

// prices returns the type of the column in a table, its values, and those that are rescued.
func (p *pipeline) prices(path string) (typ string, stored, rescued map[int]string) {
	s := p.snapshot(path)
	if at := s.Schema().Index("price"); at >= 0 {
		f := s.Schema().Fields[at]
		typ = f.Type.String()
		if string(f.Metadata["sluice.form"]) == `"scale:any"` {
			typ = "numbers"
		}
	}

	stored, rescued = map[int]string{}, map[int]string{}
	for b, err := range rows.Scan(p.t.Context(), s, rows.Options{}) {
		p.must(err)
		for i := range int(b.Record.NumRows()) {
			line, err := columnar.AppendCanonicalJSON(nil, b.Record, s.Schema(), i)
			p.must(err)
			row := p.pricedRow(string(line))
			stored[row.ID] = plainText(string(row.Price))
			if row.Rescued != "" {
				rescued[row.ID] = plainText(string(p.pricedRow(row.Rescued).Price))
			}
		}
	}

	return typ, stored, rescued
}

// followFeed applies the changes of the silver table from a version on, one version at a time, and returns the next version.
func (p *pipeline) followFeed(copied map[int]string, from int64) int64 {
	for last := p.snapshot(silverPath).Version; from <= last; from++ {
		var changes []change
		for _, line := range readOwnFeed(p, silverPath, from, from) {
			changes = append(changes, p.parseChange(line))
		}

		slices.SortFunc(changes, func(a, b change) int { return a.sign - b.sign })
		for _, c := range changes {
			row := p.pricedRow(c.row)
			delete(copied, row.ID)
			if c.sign > 0 {
				copied[row.ID] = plainText(string(row.Price))
			}
		}
	}

	return from
}

// Whatever the values, schemas, batches and restarts, a column has the type and the values of the model after each merge. So do a gold
// table and a consumer of the change data feed.
func TestAColumnHasATypeThatHoldsItsValues(t *testing.T) {
	layouts := [][]string{nil, {"silver.compatibility=full"}, {"silver.merge.mode=copy-on-write"}, {"silver.partition.by=site"}}
	rapid.Check(t, func(r *rapid.T) {
		p := newPipeline(t, mem.New("lake"), rapid.SampledFrom(layouts).Draw(r, "settings")...)
		model := &priceModel{rows: map[int]price{}}
		copied, feedFrom := map[int]string{}, int64(1)

		for rest := drawPrices(r); len(rest) > 0; {
			size := rapid.SampledFrom([]int{1, 1, 2, 5, 150, 5000}).Draw(r, "batch")
			var records []*connectors.Record
			for ; len(records) < size && len(rest) > 0; rest = rest[1:] {
				model.add(rest[0])
				records = append(records, p.priceEvent(rest[0]))
			}

			p.bronze = append(p.bronze, records)
			p.merge(len(p.bronze) - 1)
			if rapid.Bool().Draw(r, "restart") { // The former owner gets no chance to write anything.
				p.open(silverPath)
			}
			if model.typ == "" {
				continue
			}

			wantType := strings.Replace(model.typ, "untyped", "string", 1)
			want, wantRescued := model.cells()
			if typ, got, rescued := p.prices(silverPath); typ != wantType || !maps.Equal(got, want) || !maps.Equal(rescued, wantRescued) {
				r.Fatalf("silver has %s %v and rescues %v, want %s %v and %v", typ, got, rescued, wantType, want, wantRescued)
			}

			p.updateGold()
			if typ, got, _ := p.prices("gold/rows"); typ != wantType || !maps.Equal(got, want) {
				r.Fatalf("gold has %s %v, want %s %v", typ, got, wantType, want)
			}

			feedFrom = p.followFeed(copied, feedFrom)
			if !maps.Equal(copied, want) {
				r.Fatalf("the feed gives %v, want %v", copied, want)
			}
		}
	})
}
