// Package checkpoint stores the progress of a direct source in the lake, as numbered objects of which the highest counts. Each is written
// with PutIfAbsent, so of two processes that continue the same checkpoint only one succeeds. worker/source/DESIGN.md describes it.
package checkpoint

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"sluice.io/sluice/internal/lake/lakejson"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
)

const (
	// keep is how long a checkpoint is kept after it was superseded.
	keep = time.Hour
	// trusted is how long after a checkpoint was the newest a free successor proves that it still is. Later the successor may have expired.
	trusted = keep / 4
)

var (
	// ErrSuperseded means that somebody else has written the next checkpoint.
	ErrSuperseded = errors.New("a newer checkpoint exists")
	// ErrUnreadable means that the newest checkpoint is damaged or has an unknown version. Trying again does not help.
	ErrUnreadable = lakejson.Checkpoint.Err
)

// Checkpoint is all that a direct source has stored.
type Checkpoint struct {
	// Number is 0 if the source has stored nothing.
	Number  uint64 `json:"-"`
	Version int    `json:"version"`
	// Owner is the random id of the process that wrote the checkpoint.
	Owner string `json:"owner"`
	// Moved, if it is not empty, says where the progress is kept now. No process may take over such a source.
	Moved string `json:"moved,omitempty"`
	// Records has the values, by key, of the records that a source with a broker keeps in its topic of progress.
	Records map[string]json.RawMessage `json:"records"`
	// Topics has the bronze tables that contain all records of a topic up to this checkpoint. The list is empty if no sink read the topic.
	// A topic is missing if it has had no records.
	Topics map[string][]Bronze `json:"topics"`

	seen time.Time // when it was known to be the newest, by the wall clock, which also runs while the machine sleeps
}

// Bronze is the end of a topic in the bronze table of a sink.
type Bronze struct {
	Sink string `json:"sink"`
	// ID is the id of the Delta table. It is empty if the table does not exist yet.
	ID string `json:"id,omitempty"`
	// End is the next offset in the table, including the base of its generation.
	End int64 `json:"end,string"`
}

// Contains reports whether a table has all records that an earlier one had.
func (b Bronze) Contains(earlier Bronze) bool {
	return earlier.End == 0 || (b.ID == earlier.ID && b.End >= earlier.End)
}

// MovedError is the error for taking over a source whose progress is no longer kept in the lake.
type MovedError struct{ Source, To string }

// Error implements error.
func (e *MovedError) Error() string {
	return fmt.Sprintf("source %s has moved to %s, which now writes its tables: manage it there, or use another lake for a new mirror",
		e.Source, e.To)
}

// Store reads and writes the checkpoints of one source. It has no state.
type Store struct {
	Lake   objstore.Bucket
	Source string
}

func (s Store) prefix() string {
	return lakeformat.Sources + lakeformat.ConnectorDirectory(s.Source) + "/"
}

func (s Store) key(number uint64) string { return fmt.Sprintf("%s%020d.json", s.prefix(), number) }

type object struct {
	number  uint64
	written time.Time
}

// list returns the checkpoints above a number, in ascending order.
func (s Store) list(ctx context.Context, above uint64) (found []object, err error) {
	prefix := s.prefix()
	for info, err := range s.Lake.List(ctx, prefix, s.key(above)) {
		if err != nil {
			return nil, fmt.Errorf("list the progress of source %s: %w", s.Source, err)
		}
		digits, isJSON := strings.CutSuffix(strings.TrimPrefix(info.Key, prefix), ".json")
		number, err := strconv.ParseUint(digits, 10, 64)
		if isJSON && err == nil && info.Key == s.key(number) {
			found = append(found, object{number, info.ModTime})
		}
	}

	return found, nil
}

// Read returns the newest checkpoint, or an empty one with the number 0. Its maps are not nil, and belong to the caller.
func (s Store) Read(ctx context.Context) (Checkpoint, error) {
	c := Checkpoint{seen: time.Now().Round(0)}
	all, err := s.list(ctx, 0)
	if err != nil {
		return c, err
	}

	if len(all) > 0 {
		c.Number = all[len(all)-1].number
		if err := s.load(ctx, &c); err != nil {
			return c, err
		}
	}

	if c.Records == nil {
		c.Records = map[string]json.RawMessage{}
	}
	if c.Topics == nil {
		c.Topics = map[string][]Bronze{}
	}
	return c, nil
}

func (s Store) load(ctx context.Context, c *Checkpoint) error {
	stored, err := lakejson.Read[Checkpoint](ctx, lakejson.Checkpoint, s.Lake, s.key(c.Number))
	if err != nil {
		return err
	}

	stored.Number, stored.seen = c.Number, c.seen
	*c = *stored
	return nil
}

// Write stores c under the next number, and returns it with that number. c must come from Read or Write, and may have been changed since.
// The error is ErrSuperseded if c is no longer the newest. After any other error the checkpoint may or may not have been stored.
func (s Store) Write(ctx context.Context, c Checkpoint) (Checkpoint, error) {
	began := time.Now().Round(0)
	c.Number++
	c.Version = lakejson.Checkpoint.Version
	text, err := json.Marshal(c)
	if err != nil {
		return c, err
	}
	if err := s.put(ctx, s.key(c.Number), append(text, '\n')); err != nil {
		return c, fmt.Errorf("store the progress of source %s: %w", s.Source, err)
	}

	if time.Since(c.seen) > trusted {
		newer, err := s.list(ctx, c.Number)
		if err != nil {
			return c, err
		}
		if len(newer) > 0 {
			return c, fmt.Errorf("store the progress of source %s: %w", s.Source, ErrSuperseded)
		}
	}

	c.seen = began
	return c, nil
}

// put writes an object if it is absent, and reads it back if the outcome is in doubt (D3).
func (s Store) put(ctx context.Context, key string, text []byte) error {
	err := s.Lake.PutIfAbsent(ctx, key, text)
	if !errors.Is(err, objstore.ErrUnknownOutcome) && !errors.Is(err, objstore.ErrExists) {
		return err
	}

	stored, readErr := s.Lake.Get(ctx, key)
	switch {
	case readErr != nil:
		return err
	case !bytes.Equal(stored, text):
		return ErrSuperseded
	}

	return nil
}

// Superseded reports whether the checkpoint after c exists. It costs one read request.
func (s Store) Superseded(ctx context.Context, c Checkpoint) (bool, error) {
	_, err := s.Lake.Stat(ctx, s.key(c.Number+1))
	if errors.Is(err, objstore.ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}

// Update applies change to the newest checkpoint and writes the result, and starts again if another process was faster. An error of change
// is returned as it is.
func (s Store) Update(ctx context.Context, change func(*Checkpoint) error) (Checkpoint, error) {
	for {
		c, err := s.Read(ctx)
		if err != nil {
			return c, err
		}
		if err := change(&c); err != nil {
			return c, err
		}

		c, err = s.Write(ctx, c)
		if !errors.Is(err, ErrSuperseded) || ctx.Err() != nil {
			return c, err
		}
	}
}

// MarkMoved fences the owner and makes every later TakeOver fail. to completes the sentence "The source has moved to". It is repeatable.
func (s Store) MarkMoved(ctx context.Context, to string) (Checkpoint, error) {
	return s.Update(ctx, func(c *Checkpoint) error {
		c.Owner = ""
		c.Moved = to
		return nil
	})
}

// Expire deletes the checkpoints that were superseded more than an hour before the newest was written. It compares only times of the lake,
// so the clock of this machine does not matter.
func (s Store) Expire(ctx context.Context) error {
	all, err := s.list(ctx, 0)
	if err != nil {
		return err
	}
	for i := 1; i < len(all) && all[len(all)-1].written.Sub(all[i].written) > keep; i++ {
		if err := s.Lake.Delete(ctx, s.key(all[i-1].number)); err != nil {
			return fmt.Errorf("delete old progress of source %s: %w", s.Source, err)
		}
	}

	return nil
}
