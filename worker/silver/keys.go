package silver

import (
	"context"

	"sluice.io/sluice/worker/silver/index/keyhash"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/gather"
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
