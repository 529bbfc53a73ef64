package record

import (
	"encoding/json"
	"maps"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/merge/fold"
)

// _cdc_carried is written as encoding/json writes it, and read back.
func TestCarriedText(t *testing.T) {
	cols := evolve.New(schema.Schema{}, evolve.Policy{Add: "evolve"})
	names := []string{"id", "note", "b<c", "ü\"x"}
	row := connectors.Row{Shape: &connectors.Shape{Names: names}}
	for range names {
		row.Values = append(row.Values, connectors.Text("x"))
	}

	cols.Observe(row, false)
	at := fold.Stamp{Epoch: 1, Pos: "position", Part: 3, Off: 77}
	for _, img := range []*fold.Image{
		{From: map[int]fold.Stamp{1: at}},
		{From: map[int]fold.Stamp{0: {}, 1: at, 2: at, 3: at}},
		{From: map[int]fold.Stamp{1: at}, Origin: "origin", Unresolved: true},
		{Took: at},
	} {
		want := carried{Columns: map[string][]byte{}, Unresolved: img.Unresolved, Origin: []byte(img.Origin)}
		if img.Took != (fold.Stamp{}) {
			want.Took = img.Took.Append(nil)
		}

		for c, s := range img.From {
			want.Columns[cols.Source[c].Name] = s.Append(nil)
		}
		b, err := json.Marshal(want)
		if err != nil {
			t.Fatal(err)
		}

		text := carriedJSON(cols, img)
		if text != string(b) {
			t.Errorf("got %s\nwant %s", text, b)
		}

		var back fold.Image
		err = readCarried(cols, &back, text)
		same := maps.Equal(back.From, img.From) && back.Origin == img.Origin && back.Unresolved == img.Unresolved && back.Took == img.Took
		if err != nil || !same {
			t.Errorf("%s is read as %+v, %v", text, back, err)
		}
	}
}

// The first release flags a whole row as guessed. That concerns the values from the old key, and not those of later events.
func TestGuessOfTheFirstRelease(t *testing.T) {
	cols := evolve.New(schema.Schema{}, evolve.Policy{Add: "evolve"})
	x := connectors.Text("x")
	cols.Observe(connectors.Row{Shape: &connectors.Shape{Names: []string{"taken", "later"}}, Values: []connectors.Value{x, x}}, false)
	at := func(pos string) fold.Stamp { return fold.Stamp{Epoch: fold.FirstEpoch, Pos: pos + "123456789"} }
	moved := fold.Event{Stamp: at("2")}
	text, err := json.Marshal(carried{
		Origin:  []byte(moved.Origin(fold.Hash{Lo: 1})),
		Guess:   true,
		Columns: map[string][]byte{"taken": at("1").Append(nil), "later": at("3").Append(nil)},
	})

	var img fold.Image
	if err == nil {
		err = readCarried(cols, &img, string(text))
	}
	if want := (map[int]fold.Stamp{0: {}, 1: at("3")}); err != nil || !maps.Equal(img.From, want) || !img.HasUnresolved() {
		t.Errorf("%s is read as %+v, %v", text, img, err)
	}
}

// A column that is newer than a row is omitted only if the row says so. Release 0.11 has written no such rows.
func TestTheFloorsOfARowApplyToLaterColumns(t *testing.T) {
	cols := evolve.New(schema.Schema{}, evolve.Policy{Add: "evolve"})
	x, null := connectors.Text("x"), connectors.NullValue()
	names := []string{"id", "own", "late", "nulled", "nulled now"}
	cols.Observe(connectors.Row{Shape: &connectors.Shape{Names: names}, Values: []connectors.Value{x, x, x, x, x}}, false)
	at := func(off int64) fold.Stamp {
		return fold.Stamp{Epoch: 1, Part: 1 << fold.PartitionBits, Off: off, Ts: 100 + off}
	}

	floors := &fold.Floors{Rest: at(2), Named: map[string]fold.Stamp{"nulled": at(4), "nulled now": fold.OwnStamp}}
	for _, c := range []struct {
		floors *fold.Floors
		want   map[int]fold.Stamp
	}{
		{floors, map[int]fold.Stamp{0: at(3), 2: at(2), 3: at(4)}},
		{nil, map[int]fold.Stamp{0: at(3)}},
	} {
		row := &fold.Image{Vals: []connectors.Value{x, null}, Stamp: at(9), From: map[int]fold.Stamp{0: at(3)}, Floors: c.floors}
		text := carriedJSON(cols, row)

		back := fold.Image{Vals: []connectors.Value{x, null, null, null, null}, Stamp: at(9)}
		if err := readCarried(cols, &back, text); err != nil {
			t.Fatal(err)
		}
		if !maps.Equal(back.From, c.want) {
			t.Errorf("%s is read as %+v", text, back.From)
		}
	}

	late := appendLate(nil, &fold.Image{Vals: []connectors.Value{x}, Floors: floors})
	if err := readLate(cols, &fold.Image{}, late[:len(late)-3]); err == nil {
		t.Error("a damaged text is accepted")
	}
}
