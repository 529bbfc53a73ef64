package lifecycle

import (
	"errors"
	"maps"
	"strings"
	"testing"

	"sluice.io/sluice/internal/lake/objstore/mem"
)

// Nodes of all releases hand tables to each other by these objects.
func TestActionsKeepTheStoredForm(t *testing.T) {
	const path = "silver/orders"
	const order = `{"version":1,"folder":"DIR","migration":{"topic":"orders","since":"7-10-0"}}`
	const gone = `{"version":1,"topic":"orders","since":"7-10-0"}`
	type objects = map[string]string
	ctx, lake := t.Context(), mem.New("lake")

	s := State{Migration: &migration, Dir: "DIR"}
	for _, c := range []struct {
		action   Action
		objects  objects
		phase    Phase
		pending  Request
		rebuilds bool
	}{
		{MarkFilling, objects{"filling": `{"version":1}` + "\n"}, Filling, None, false},
		{ClearFilling, nil, Live, None, false},
		{RequestCancel, objects{"abort": "{}\n"}, Live, Cancel, false},
		{RequestRebuild, objects{"again": "{}\n"}, Live, Rebuild, true},
		{BeginRebuild, objects{"again": "{}\n", "anew.json": order}, AwaitingCopy, Rebuild, true},
		{DropRequest, objects{"anew.json": order}, AwaitingCopy, None, true},
		{RecordDropped, objects{"anew.json": order, "gone.json": gone}, AwaitingCopy, None, true},
		{RequestCancel, objects{"abort": "{}\n", "anew.json": order, "gone.json": gone}, AwaitingCopy, Cancel, false},
		{RepeatRebuild, objects{"abort": "{}\n", "again": "{}\n", "anew.json": order, "gone.json": gone}, AwaitingCopy, Cancel, false},
		{RequestCancel, objects{"abort": "{}\n", "anew.json": order, "gone.json": gone}, AwaitingCopy, Cancel, false},
		{Discard, objects{"gone.json": gone}, Live, None, false},
	} {
		for range 2 { // a task that restarts repeats it
			if err := Store(ctx, lake, path, &s, c.action); err != nil {
				t.Fatal(err)
			}
		}

		got := objects{}
		for o, listing := range lake.List(ctx, "", "") {
			text, err := lake.Get(ctx, o.Key)
			if err := errors.Join(listing, err); err != nil {
				t.Fatal(err)
			}
			got[strings.TrimPrefix(o.Key, path+"/_sluice/")] = strings.ReplaceAll(string(text), s.Dir, "DIR")
		}

		if !maps.Equal(got, c.objects) {
			t.Errorf("after %q the objects are %q", c.action, got)
		}
		read, err := Read(ctx, lake, path)
		if err != nil || read.Phase != c.phase || read.Pending != c.pending || read.Rebuilds() != c.rebuilds {
			t.Errorf("after %q the state is %+v, %v", c.action, read, err)
		}
	}
}

func TestOtherObjectsAreNoState(t *testing.T) {
	ctx, lake := t.Context(), mem.New("lake")
	for _, key := range []string{"silver/order/_sluice/aggregates", "silver/orders/_sluice/again"} {
		if err := lake.Put(ctx, key, []byte("{}")); err != nil {
			t.Fatal(err)
		}
	}
	if s, err := Read(ctx, lake, "silver/order"); err != nil || s != (State{}) {
		t.Errorf("the state is %+v, %v", s, err)
	}
}
