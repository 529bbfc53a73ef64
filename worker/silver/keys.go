package silver

import (
	"context"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/worker/silver/index/keyhash"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/table/known"
)

// Keys tells which row of a table a change or a user means. Its hashes have no salt, even if the table's have. It is not safe for
// concurrent use.
type Keys struct {
	*gather.Identifier
	m       *Merger
	salting *keyhash.Salting
}

// OpenKeys returns the Keys of a table. o is as for Open. It writes nothing.
func OpenKeys(ctx context.Context, o Options) (*Keys, error) {
	m, err := openView(ctx, o)
	if err != nil {
		return nil, err
	}

	if err := m.loadOwnSalt(m.Snap); err != nil {
		return nil, err
	}

	salting := m.Salting
	m.Salting = keyhash.Salting{}
	w := gather.New(&m.Table, m.now())
	w.Merged = true
	return &Keys{gather.NewIdentifier(&w), m, &salting}, nil
}

// Stored returns the hash under which the table has the row with a record key.
func (k *Keys) Stored(h fold.Hash) fold.Hash { return k.salting.Apply(h) }

// Columns returns the columns of the key. A table without key has none.
func (k *Keys) Columns() []string { return k.m.Keys }

// Parse returns the hash of a key, given the value of each of its columns as text. The error is an ErrQuestion.
func (k *Keys) Parse(key map[string]string) (fold.Hash, error) {
	h, _, err := k.m.parseKey(key)
	return h, err
}

// OfText returns the hash of the key that prints like the key columns of a row, or the zero Hash. A table of integers refuses an event with
// the key "7", but a rebuild with text as its key would take that for the row 7.
func (k *Keys) OfText(row connectors.Row) fold.Hash {
	if row.IsZero() {
		return fold.Hash{}
	}

	texts := map[string]string{}
	for _, name := range k.m.Keys {
		i := spelling.Index(row.Shape.Names, name)
		if i < 0 || row.Values[i].State != connectors.Present {
			return fold.Hash{}
		}
		texts[name] = keyText(row.Values[i])
	}

	h, key, err := k.m.parseKey(texts)
	if err != nil {
		return fold.Hash{}
	}

	printsAlike := func(v connectors.Value, name string) bool { return keyText(v) == texts[name] } // "007" is another key than 7.
	if !slices.EqualFunc(key, k.m.Keys, printsAlike) {
		return fold.Hash{}
	}
	return h
}

func keyText(v connectors.Value) string {
	text, _ := known.KeyConvert(v, schema.Of(schema.String))
	return text.Str
}
