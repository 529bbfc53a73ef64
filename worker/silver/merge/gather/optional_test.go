package gather

import (
	"testing"

	"pgregory.net/rapid"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/packed"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/table/record"
)

func fromApplication(c *connectors.Change) {
	c.Source.Connector = config.AppendFormat
	c.Omitted = connectors.OmittedNull
}

func TestAMergeSeesEachFieldOfEventsButNotEachCombination(t *testing.T) {
	t.Parallel()

	m := mergesWith("cdc.format=append")
	m.store(t, columnOf("n", schema.Long), columnOf("s", schema.String), columnOf("rare", schema.Long))
	m.next(insert("", "n=1 s=a", fromApplication))
	m.next()

	s := NewFastPathCheck(m.Table, 2000)
	isNovel := func(row string, options ...option) bool {
		c := insert("", row, append(options, fromApplication)...)
		isOrdinary, isNovel := s.Row(&c, &record.Row{})
		expect.Equal(t, isOrdinary, true, row)
		return isNovel
	}

	for i := range 2 * maxFastPathShapes {
		expect.Equal(t, isNovel([]string{"n=1", "s=a", "s=a n=1"}[i%3]), i < firstSamples, i)
	}

	declares := func(name string, members ...connectors.Member) option {
		return func(c *connectors.Change) {
			c.After.Shape.Declared = map[string]connectors.Declaration{name: {Members: members}}
		}
	}

	for _, isFirst := range []bool{true, false} {
		expect.Equal(t, isNovel("n=1 rare=1"), isFirst)
		expect.Equal(t, isNovel("n=1 empty=null"), isFirst)
		expect.Equal(t, isNovel("n=1", declares("removed")), isFirst)
		expect.Equal(t, isNovel("s=a", declares("s", connectors.Member{Path: "s.masked"})), isFirst)
		expect.Equal(t, isNovel("n=1", func(c *connectors.Change) { withSchema(c.After) }), true)
	}
}

func TestPackedRowsKeepTheirOwnFields(t *testing.T) {
	t.Parallel()

	m := mergesWith("")
	rows := changes{insert("id=1", "a=1"), insert("id=2", "b=2"), insert("id=3", "a=3 b=3")}
	for i := range rows {
		rows[i].Source, rows[i].Key.Shape = rows[0].Source, rows[0].Key.Shape
	}

	m.AddPack(packed.Of(rows)[0])
	expect.Equal(t, m.Mentions("b"), true)
	for i := range rows {
		after, _ := m.Events[i].shapes()
		expect.Equal(t, after.Names, rows[i].After.Shape.Names)
	}

	m.Table.Columns.SetBackfill(m.Table.Columns.BySource("a"), &evolve.Backfill{Kind: schema.Long, Int: 7, Always: true})
	m.Backfill()
	for i, want := range []int64{1, 7, 3} {
		expect.Equal(t, m.Peek(&m.Events[i]).After.Get("a").Int, want)
	}
}

func TestAnIntegerAmongDoublesIsWrittenAsItsImageWouldBe(t *testing.T) {
	t.Parallel()

	integers := rapid.OneOf(rapid.Int64(), rapid.Int64Range(1<<53-2, 1<<53+2), rapid.Int64Range(-1<<53-2, -1<<53+2))
	rapid.Check(t, func(t *rapid.T) {
		m := mergesWith("")
		m.next(insert("id=1", "x", secondValue(connectors.Float(0.5))))
		m.afterUsualRows(insert("id=1", "x=12"), secondValue(connectors.Int(schema.Long, integers.Draw(t, "integer"))))

		for i := range m.Events {
			c := m.Peek(&m.Events[i])
			image, isWhole := m.Image(c, c.After, c.Key), m.HasAllColumns(&m.Events[i])
			cell := m.Table.RowWriter().Cell(&record.Row{Change: c}, 1)
			n := c.After.Values[1].Int
			if isWhole != (n >= -1<<53 && n <= 1<<53) || (isWhole && (*cell != image.Vals[1] || len(image.Rescue) > 0)) {
				t.Fatalf("event %d is whole: %v, with %v. Its image is %v", i, isWhole, cell, image)
			}
		}
	})
}

func TestAnIntegerAmongDoublesPassesTheFastPathCheckWithoutAllocating(t *testing.T) {
	s, c := fastPathCheckOf(t, "", columnOf("x", schema.Double)), insert("", "x=12")
	var row record.Row
	isOrdinary := false
	expect.Equal(t, testing.AllocsPerRun(100, func() { isOrdinary, _ = s.Row(&c, &row) }), 0)
	expect.Equal(t, isOrdinary, true)

	c.After.Values[0].Int = 1<<53 + 1
	isOrdinary, _ = s.Row(&c, &row)
	expect.Equal(t, isOrdinary, false)
}

func TestARenamedHiddenColumnIsHeldAlthoughItsRowSharesATemplate(t *testing.T) {
	t.Parallel()

	for _, connector := range []string{"postgresql", "dms"} {
		rows := changes{insert("id=1", "a pin", atSecond(1)), insert("id=2", "a new", atSecond(2))}
		rows[0].Source.Connector = connector
		rows[1].Source, rows[1].Key.Shape = rows[0].Source, rows[0].Key.Shape

		m := mergesWith("silver.columns.mask=pin")
		m.AddPack(packed.Of(rows)[0])
		m.CheckHidden(nil, nil)
		expect.Equal(t, m.Events[0].Prototype() == m.Events[1].Prototype(), true, connector)
		expect.Equal(t, len(m.Holds) == 1 && m.Holds[0].Column == "new", true, connector, m.Holds)
	}
}

func TestAppendedRowsAreJudgedAlikeWithAndWithoutEarlierOnes(t *testing.T) {
	t.Parallel()

	values := rapid.SampledFrom([]connectors.Value{
		connectors.NullValue(), connectors.Int(schema.Long, 1), connectors.Int(schema.Long, 1<<60), connectors.Float(0.5),
		connectors.Text(""), connectors.Text("a"), {State: connectors.Unavailable},
	})

	rapid.Check(t, func(t *rapid.T) {
		settings := "cdc.format=append" + rapid.SampledFrom([]string{"", " silver.partition.by=x"}).Draw(t, "settings")
		learning, forgetting := mergesWith(settings), mergesWith(settings)
		learning.next()
		forgetting.next()

		usual := insert("", "n=1 x", fromApplication)
		for i := range 30 {
			c := usual
			c.After.Values = []connectors.Value{values.Draw(t, "n"), values.Draw(t, "x")}
			learning.Add(changes{c})
			forgetting.wholeRows = wholeRows{}
			forgetting.Add(changes{c})

			got, want := learning.HasAllColumns(&learning.Events[i]), forgetting.HasAllColumns(&forgetting.Events[i])
			if got != want || !learning.Table.Columns.Schema.Equal(forgetting.Table.Columns.Schema) {
				t.Fatalf("row %d is whole: %v, want %v, in %s", i, got, want, learning.Table.Columns.Schema)
			}
		}
	})
}
