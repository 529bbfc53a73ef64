package gold

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/zeebo/xxh3"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/tableio"
)

// A checkpoint's file has a line with its format, a line with the checksum of the rest, a line of JSON, and then the state.
const (
	checkpointFormat = "sluice gold checkpoint 1\n"
	// headBytes is the length of the first two lines.
	headBytes = len(checkpointFormat) + 32 + 1
)

// checkpoint is the stored state of a query. The state itself names the query and the version of the source that it belongs to.
type checkpoint struct {
	Generation generation `json:"generation"`
	// Progress is the table's txn for its source when the checkpoint was written.
	Progress int64 `json:"progress"`
	state    []byte
}

// generation changes whenever everything that was computed for a table must be forgotten. It comes from the table's log, so a checkpoint
// that a former owner writes too late is recognized.
type generation struct {
	Table    string `json:"table"`
	Erasure  string `json:"erasure"`
	Discards int64  `json:"discards"`
}

func generationOf(table *delta.Snapshot) generation {
	erasure, _ := table.Property(delta.PropHistoryDropped)
	discards, _ := table.Txn(lakeformat.TxnGoldDiscards)
	return generation{Table: table.Metadata.ID, Erasure: erasure, Discards: discards}
}

func checkpointKey(t *delta.Table) string { return t.Path() + "/" + lakeformat.GoldCheckpoint }

func headOf(body []byte) []byte {
	return fmt.Appendf(nil, "%s%x\n", checkpointFormat, xxh3.Hash128(body).Bytes())
}

func (c checkpoint) encode() []byte {
	line, _ := json.Marshal(c) // Texts and numbers always encode.
	data := append(make([]byte, headBytes), line...)
	data = append(append(data, '\n'), c.state...)
	copy(data, headOf(data[headBytes:]))
	return data
}

// decodeCheckpoint returns the checkpoint in a file, if it is intact and of the table's generation.
func decodeCheckpoint(data []byte, table *delta.Snapshot) (c checkpoint, err error) {
	if len(data) < headBytes || !bytes.HasPrefix(data, headOf(data[headBytes:])) {
		return c, errors.New("it is damaged, or has the format of another release")
	}

	line, state, _ := bytes.Cut(data[headBytes:], []byte("\n"))
	if err := json.Unmarshal(line, &c); err != nil {
		return c, err
	}
	if c.Generation != generationOf(table) {
		return c, errors.New("the table has been rebuilt or has had an erasure")
	}
	c.state = state
	return c, nil
}

// DiscardCheckpoint makes sure that the next Maintainer of a table computes all rows, whatever the present one still writes.
func DiscardCheckpoint(ctx context.Context, t *delta.Table) error {
	return discardCheckpoint(ctx, t, lakeformat.TxnGoldDiscards)
}

// requestRebuild is DiscardCheckpoint, and also lets the table have the types of a new one.
func requestRebuild(ctx context.Context, t *delta.Table) error {
	return discardCheckpoint(ctx, t, lakeformat.TxnGoldDiscards, lakeformat.TxnGoldRebuild)
}

// discardCheckpoint sets some txns to the number of the next discard.
func discardCheckpoint(ctx context.Context, t *delta.Table, txns ...string) error {
	_, err := tableio.Update(ctx, t, func(s *delta.Snapshot, c *delta.Commit) (bool, error) {
		for _, id := range txns {
			moveTxn(c, s, id, generationOf(s).Discards+1)
		}
		c.Info(delta.CommitInfo{Operation: "DISCARD CHECKPOINT"})
		return true, nil
	})
	if err != nil {
		return fmt.Errorf("discard the checkpoint of %s: %w", t.URL(), err)
	}
	return DeleteStaleCheckpoint(ctx, t)
}

// DeleteStaleCheckpoint deletes the checkpoint of a gold table if it was computed before the table's last erasure or DiscardCheckpoint.
// It does nothing for other tables.
func DeleteStaleCheckpoint(ctx context.Context, t *delta.Table) error {
	if _, isGold := Writer(t.Cached()); !isGold {
		return nil
	}

	data, err := t.Bucket().Get(ctx, checkpointKey(t))
	if errors.Is(err, objstore.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}

	table, err := t.Snapshot(ctx)
	if err != nil {
		return err
	}
	if _, err := decodeCheckpoint(data, table); err != nil {
		return t.Bucket().Delete(ctx, checkpointKey(t))
	}
	return nil
}
