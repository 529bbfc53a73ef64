// Package lakejson reads and writes the small JSON objects that Sluice keeps in a lake. Such an object may be missing, damaged, or from a
// newer release, and its Kind says what that means to a reader.
package lakejson

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"sluice.io/sluice/internal/lake/objstore"
)

// Rule says how an object from a newer release is treated.
type Rule int

const (
	// Refuse returns an error.
	Refuse Rule = iota
	// Ignore treats the object as missing.
	Ignore
	// Accept reads the fields that this release knows.
	Accept
)

// Kind has the rules for one kind of object.
type Kind struct {
	// Version is the newest format. An object whose version is below Oldest is damaged.
	Version, Oldest int
	IfNewer         Rule
	// IfDamaged is the fix for a damaged object. If it is empty, such an object counts as missing.
	IfDamaged string
	// Err, if it is set, is wrapped by the errors for damaged and newer objects.
	Err error

	inFormat bool // The version is in the field "format".
	lineFeed bool // A line feed follows the JSON.
}

// Read returns an object. It is nil if its Kind ignores it. The error wraps objstore.ErrNotFound if it is missing.
func Read[T any](ctx context.Context, kind Kind, lake objstore.Bucket, key string) (*T, error) {
	where := lake.URL() + "/" + key
	text, err := lake.Get(ctx, key)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", where, err)
	}
	return Decode[T](kind, where, text)
}

// Find is like Read, but returns nil for a missing object.
func Find[T any](ctx context.Context, kind Kind, lake objstore.Bucket, key string) (*T, error) {
	object, err := Read[T](ctx, kind, lake, key)
	if errors.Is(err, objstore.ErrNotFound) {
		return nil, nil
	}
	return object, err
}

// Value is like Find, but returns the zero value instead of nil.
func Value[T any](ctx context.Context, kind Kind, lake objstore.Bucket, key string) (value T, err error) {
	object, err := Find[T](ctx, kind, lake, key)
	if object != nil {
		value = *object
	}
	return value, err
}

// Decode is like Read for an object that has been read. where is its place, for errors.
func Decode[T any](kind Kind, where string, text []byte) (*T, error) {
	var head struct{ Version, Format int }
	_ = json.Unmarshal(text, &head) // The object itself is checked below. A newer one need not fit T.
	if kind.inFormat {
		head.Version = head.Format
	}

	switch isNewer := head.Version > kind.Version; {
	case isNewer && kind.IfNewer == Ignore:
		return nil, nil
	case isNewer && kind.IfNewer == Refuse:
		return nil, kind.wrap(fmt.Errorf("%s was written by a newer release (format %d): upgrade this node to use that release", where,
			head.Version))
	}

	object := new(T)
	if err := json.Unmarshal(text, object); err != nil {
		return nil, kind.Damaged(where, err)
	}
	if head.Version < kind.Oldest {
		return nil, kind.Damaged(where, errors.New("it has no version"))
	}
	return object, nil
}

// Damaged returns the error for an object with a fault, or nil if such an object counts as missing.
func (k Kind) Damaged(where string, fault error) error {
	if k.IfDamaged == "" {
		return nil
	}
	return k.wrap(fmt.Errorf("%s is damaged (%w): %s", where, fault, k.IfDamaged))
}

func (k Kind) wrap(err error) error {
	if k.Err == nil {
		return err
	}
	return fmt.Errorf("%w: %w", k.Err, err)
}

// Write stores an object, or replaces it.
func (k Kind) Write(ctx context.Context, lake objstore.Bucket, key string, object any) error {
	return k.store(ctx, lake.Put, lake, key, object)
}

// Create stores an object unless its key exists.
func (k Kind) Create(ctx context.Context, lake objstore.Bucket, key string, object any) error {
	if err := k.store(ctx, lake.PutIfAbsent, lake, key, object); !errors.Is(err, objstore.ErrExists) {
		return err
	}
	return nil
}

func (k Kind) store(ctx context.Context, put func(context.Context, string, []byte) error, lake objstore.Bucket, key string,
	object any) error {
	text, err := json.Marshal(object)
	if k.lineFeed {
		text = append(text, '\n')
	}

	if err == nil {
		err = put(ctx, key, text)
	}
	if err != nil {
		return fmt.Errorf("write %s/%s: %w", lake.URL(), key, err)
	}
	return nil
}
