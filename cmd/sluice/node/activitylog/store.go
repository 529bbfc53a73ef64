package activitylog

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/lakejson"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/sys/delay"
)

const (
	batchesKept    = 32
	maxAttempts    = 10
	expiryInterval = 12 * time.Hour
)

var errContended = errors.New("other nodes keep replacing the list")

// document is a stored list. A change creates the object with the next number, which only one node can do. Fields are only added.
type document struct {
	Version int `json:"version"`
	// Batches has the IDs of the last batches, by which a writer learns whether its own is stored (D3).
	Batches []string `json:"batches"`
	Lines   lines    `json:"lines"`

	number   int
	replaced []string // the keys of earlier objects
}

func directory(connector string) string {
	return lakeformat.Activity + lakeformat.ConnectorDirectory(connector) + "/"
}

func objectKey(connector string, number int) string {
	return fmt.Sprintf("%s%012d.json", directory(connector), number)
}

// load returns the newest list of a connector. That is empty if there is none, or if it is damaged.
func load(ctx context.Context, lake objstore.Bucket, connector string) (document, error) {
	for range maxAttempts {
		var d document
		for info, err := range lake.List(ctx, directory(connector), "") {
			if err != nil {
				return d, err
			}
			number, _ := strconv.Atoi(strings.TrimSuffix(path.Base(info.Key), ".json")) // Any other name counts as 0.
			d.number = max(d.number, number)
			d.replaced = append(d.replaced, info.Key)
		}

		if d.number == 0 {
			return document{}, nil
		}

		newest := objectKey(connector, d.number)
		d.replaced = slices.DeleteFunc(d.replaced, func(key string) bool { return key == newest })
		stored, err := lakejson.Read[document](ctx, lakejson.Activity, lake, newest)
		if errors.Is(err, objstore.ErrNotFound) {
			continue
		}
		if stored != nil {
			stored.number, stored.replaced = d.number, d.replaced
			d = *stored
		}
		return d, err
	}

	return document{}, errContended
}

// store adds a batch, which may be nil, to a list. Only finding it in the newest object proves success, since a slow writer can get a
// number that others have already used and deleted.
func (l *Log) store(ctx context.Context, connector string, b *batch) error {
	if b == nil {
		return nil
	}
	lake, err := l.Lake(ctx)
	if err != nil {
		return err
	}

	for range maxAttempts {
		d, err := load(ctx, lake, connector)
		if err != nil {
			return err
		}

		if !d.apply(b, l.Cluster.LeaderInfo().Self) {
			for _, key := range d.replaced {
				_ = lake.Delete(ctx, key) // The next save tries again.
			}
			return nil
		}

		if d.number == 0 {
			if err := l.MayBegin(ctx, lake); err != nil {
				return err
			}
		}
		err = lake.PutIfAbsent(ctx, objectKey(connector, d.number+1), encode(d))
		if err != nil && !errors.Is(err, objstore.ErrExists) {
			return err
		}
	}

	return errContended
}

// apply adds a batch, and reports whether that has changed the list.
func (d *document) apply(b *batch, isLeader bool) bool {
	if slices.Contains(d.Batches, b.id) {
		return false
	}

	before := encode(d.Lines)
	for _, e := range b.events {
		d.Lines.add(e)
	}

	if isLeader {
		for _, o := range b.observations {
			d.Lines.observe(o)
		}
	} else {
		d.Lines.addEnded(b.observations)
	}

	if bytes.Equal(before, encode(d.Lines)) {
		return false
	}

	d.Version = 1
	d.Batches = append(d.Batches[max(0, len(d.Batches)-batchesKept+1):], b.id)
	d.Lines.trim()
	return true
}

func encode(v any) []byte {
	text, _ := json.Marshal(v) // Texts, numbers and present times cannot fail.
	return text
}

// expire deletes the outdated lists of deleted connectors while this node is the leader, until ctx ends.
func (l *Log) expire(ctx context.Context) {
	for pause := time.Hour; delay.Sleep(ctx, pause); pause = expiryInterval {
		if !l.leads() {
			continue
		}
		if err := l.deleteOutdated(ctx); err != nil {
			l.Logger.Debug("cannot delete the activity of deleted connectors; trying again later", "error", err)
		}
	}
}

func (l *Log) deleteOutdated(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()

	lake, err := l.Lake(ctx)
	if err != nil {
		return err
	}

	for info, err := range lake.List(ctx, lakeformat.Activity, "") {
		owns := func(c cluster.Connector) bool { return strings.HasPrefix(info.Key, directory(c.Name)) }
		if err == nil && time.Since(info.ModTime) > retention && !slices.ContainsFunc(l.Cluster.Connectors(), owns) {
			err = lake.Delete(ctx, info.Key)
		}
		if err != nil {
			return err
		}
	}

	return nil
}
