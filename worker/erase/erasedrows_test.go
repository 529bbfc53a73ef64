package erase

import "testing"

// A reset may be fetching records while the erasure searches.
func TestErasedRowsIncludeThoseOfARunningErasure(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a")
		erased, other := w.insert(7, secret), w.insert(8, "Ann")
		w.send(erased, other)
		cfg := w.configure("a")
		dec, err := decoderOf(cfg)
		w.must(err)
		changes, err := dec.Decode(nil, &erased)
		w.must(err)
		changes, err = dec.Decode(changes, &other)
		w.must(err)
		check := func(when string) {
			rows, err := LoadErasedRows(t.Context(), w.lake, cfg, "db")
			w.must(err)
			if !rows.Has(&changes[0]) || rows.Has(&changes[1]) {
				t.Errorf("%s the erasure, only the first row must count as erased", when)
			}
		}

		id := w.request("silver/db", "id=7")
		check("during")
		w.await(id, Done)
		check("after")
	})
}
