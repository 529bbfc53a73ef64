package consistent

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"strconv"
	"strings"
	"time"

	"sluice.io/sluice/internal/lake/lakejson"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
)

const (
	root = lakeformat.States
	// Keep is how long an Object is kept after the next one was written.
	Keep = time.Hour
)

var (
	// ErrNone means that the sink has no state, or none with the number that was asked for.
	ErrNone = errors.New("there is no such state")
	// ErrSuperseded means that somebody else has written an Object with the same number.
	ErrSuperseded = errors.New("a newer state exists")
	// ErrUnreadable means that an Object is damaged or has an unknown format. Trying again does not help.
	ErrUnreadable = lakejson.State.Err
)

// Store reads and writes the Objects of one sink.
type Store struct {
	Lake      objstore.Bucket
	Connector string
}

// Directory returns the path of the sink's Objects in the lake.
func (s Store) Directory() string { return root + lakeformat.ConnectorDirectory(s.Connector) }

func (s Store) prefix() string { return s.Directory() + "/" }

func (s Store) key(number int64) string { return fmt.Sprintf("%s%020d.json", s.prefix(), number) }

// numberOf returns the number of the Object with a key, and false for any other object.
func (s Store) numberOf(key string) (int64, bool) {
	number, err := strconv.ParseInt(strings.TrimSuffix(strings.TrimPrefix(key, s.prefix()), ".json"), 10, 64)
	return number, err == nil && key == s.key(number)
}

// Read returns the Object with a number. The error wraps ErrNone if it has expired or was never written.
func (s Store) Read(ctx context.Context, number int64) (*Object, error) {
	o, err := lakejson.Find[Object](ctx, lakejson.State, s.Lake, s.key(number))
	switch {
	case err != nil:
		return nil, err
	case o == nil:
		return nil, fmt.Errorf("read state %d of connector %s: %w", number, s.Connector, ErrNone)
	case o.Number != number:
		return nil, lakejson.State.Damaged(s.Lake.URL()+"/"+s.key(number), errors.New("it has another number"))
	}

	return o, nil
}

// Write stores an Object that Next has returned. After an error other than ErrSuperseded, it may or may not have been stored.
func (s Store) Write(ctx context.Context, o *Object) error {
	text, err := json.Marshal(o)
	if err != nil {
		return err
	}

	text = append(text, '\n')
	err = s.Lake.PutIfAbsent(ctx, s.key(o.Number), text)
	if errors.Is(err, objstore.ErrUnknownOutcome) || errors.Is(err, objstore.ErrExists) { // D3
		stored, readErr := s.Lake.Get(ctx, s.key(o.Number))
		switch {
		case readErr == nil && bytes.Equal(stored, text):
			return nil
		case readErr == nil:
			err = ErrSuperseded
		}
	}

	if err != nil {
		return fmt.Errorf("write state %d of connector %s: %w", o.Number, s.Connector, err)
	}
	return nil
}

// Expire deletes the Objects that were superseded more than Keep ago, the oldest first. The newest one always stays.
func (s Store) Expire(ctx context.Context, now time.Time) error {
	superseded := ""
	for info, err := range s.Lake.List(ctx, s.prefix(), "") {
		if err != nil {
			return fmt.Errorf("list the states of connector %s: %w", s.Connector, err)
		}
		if _, ok := s.numberOf(info.Key); !ok {
			continue
		}

		if now.Sub(info.ModTime) <= Keep {
			break
		}
		if superseded != "" {
			if err := s.Lake.Delete(ctx, superseded); err != nil {
				return fmt.Errorf("delete an old state of connector %s: %w", s.Connector, err)
			}
		}
		superseded = info.Key
	}

	return nil
}

// Remove deletes all Objects of a sink that no longer writes any, the oldest first.
func (s Store) Remove(ctx context.Context) error {
	for info, err := range s.Lake.List(ctx, s.prefix(), "") {
		if err == nil {
			err = s.Lake.Delete(ctx, info.Key)
		}
		if err != nil {
			return fmt.Errorf("delete the states of connector %s: %w", s.Connector, err)
		}
	}
	return nil
}

// Find returns a Store for each sink that has states in a lake. It is meant for programs that cannot ask a node which sinks there are.
func Find(ctx context.Context, lake objstore.Bucket) ([]Store, error) {
	var found []Store
	seen := map[string]bool{} // the keys and directories that need no second look
	for after := ""; ; {
		key, err := firstKey(ctx, lake, after, seen)
		if err != nil || key == "" {
			return found, err
		}

		after = key
		seen[key] = true
		text, err := lake.Get(ctx, key)
		if errors.Is(err, objstore.ErrNotFound) { // it has just expired
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("read the states in %s: %w", lake.URL(), err)
		}

		var o Object
		_ = json.Unmarshal(text, &o) // a file that is not an Object names no connector, and is skipped
		if s := (Store{Lake: lake, Connector: o.Connector}); strings.HasPrefix(key, s.prefix()) {
			found = append(found, s)
			seen[s.Directory()] = true
			after = s.prefix() + "~"
		}
	}
}

// firstKey returns the first key after another one that has not been seen. A listing may repeat some (see objstore.Bucket).
func firstKey(ctx context.Context, lake objstore.Bucket, after string, seen map[string]bool) (string, error) {
	for info, err := range lake.List(ctx, root, after) {
		if err != nil {
			return "", fmt.Errorf("list the states in %s: %w", lake.URL(), err)
		}
		if !seen[info.Key] && !seen[path.Dir(info.Key)] {
			return info.Key, nil
		}
	}
	return "", nil
}
