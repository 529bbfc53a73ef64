package erase

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/optimize"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/testkit/parquetpages"
	"sluice.io/sluice/worker/bronze"
)

func (w *world) snapshot(path string) *delta.Snapshot {
	w.t.Helper()
	return w.snapshotIn(w.lake, path)
}

func (w *world) snapshotIn(lake objstore.Bucket, path string) *delta.Snapshot {
	w.t.Helper()
	t, err := delta.Open(w.t.Context(), lake, path)
	w.must(err)
	return t.Cached()
}

// list returns the keys of the objects with a prefix.
func (w *world) list(prefix string) (keys []string) {
	w.t.Helper()
	for info, err := range w.lake.List(w.t.Context(), prefix, "") {
		w.check(err)
		keys = append(keys, info.Key)
	}
	return keys
}

func (w *world) read(key string) []byte {
	w.t.Helper()
	data, err := w.lake.Get(w.t.Context(), key)
	w.check(err)
	return data
}

func (w *world) write(key string, data []byte) {
	w.t.Helper()
	w.check(w.lake.Put(w.t.Context(), key, data))
}

// copyObjects copies the objects with one prefix to another.
func (w *world) copyObjects(from, to string) {
	for _, key := range w.list(from) {
		w.write(to+strings.TrimPrefix(key, from), w.read(key))
	}
}

func (w *world) deleteObjects(prefix string) {
	for _, key := range w.list(prefix) {
		w.check(w.lake.Delete(w.t.Context(), key))
	}
}

// filesWith returns the objects with a prefix that contain a text in their name, their bytes or, for Parquet, their decompressed pages.
func (w *world) filesWith(prefix, text string) (found []string) {
	w.t.Helper()
	for _, key := range w.list(prefix) {
		data := w.read(key)
		if strings.HasSuffix(key, ".parquet") {
			data = w.unpack(data)
		}
		if strings.Contains(key, text) || bytes.Contains(data, []byte(text)) {
			found = append(found, key)
		}
	}

	return found
}

// unpacked caches the results of unpack, since many tests search copies of one lake.
var unpacked sync.Map

// unpack returns a Parquet file followed by its decompressed pages, which include dictionaries and the bytes behind NULLs.
func (w *world) unpack(data []byte) []byte {
	w.t.Helper()
	if known, ok := unpacked.Load(string(data)); ok {
		return known.([]byte)
	}

	out, err := parquetpages.Unpack(data)
	w.must(err)
	unpacked.Store(string(data), out)
	return out
}

// wantSecretIn checks that some files with each prefix contain the secret, so that the test proves something about them.
func (w *world) wantSecretIn(prefixes ...string) {
	w.t.Helper()
	for _, prefix := range prefixes {
		if len(w.filesWith(prefix, secret)) == 0 {
			w.t.Fatalf("no file in %s contains the secret; these do: %q", prefix, w.filesWith("", secret))
		}
	}
}

// wantNoSecret checks that neither a file of the lake nor the log contains the secret.
func (w *world) wantNoSecret() {
	w.t.Helper()
	if left := w.filesWith("", secret); len(left) > 0 {
		w.t.Errorf("these files still contain the secret:\n%s", strings.Join(left, "\n"))
	}
	if log := w.logs.String(); strings.Contains(log, secret) {
		w.t.Errorf("the log contains the secret:\n%s", log)
	}
}

// tableRow has the text of each column that is not NULL.
type tableRow map[string]string

func (w *world) scan(s *delta.Snapshot) (all []tableRow) {
	w.t.Helper()
	fields := s.Schema().Fields
	for b, err := range rows.Scan(w.t.Context(), s, rows.Options{Parallel: 1}) {
		w.must(err)
		for i := range int(b.Record.NumRows()) {
			row := tableRow{}
			for col, f := range fields {
				if column := b.Record.Column(col); !column.IsNull(i) {
					row[f.Name] = strings.Clone(column.ValueStr(i))
				}
			}
			all = append(all, row)
		}
	}

	return all
}

// wantRows checks some columns, separated by commas, of all rows of a table. The order does not matter.
func (w *world) wantRows(path, columns string, want ...string) {
	w.t.Helper()
	var got []string
	for _, row := range w.scan(w.snapshot(path)) {
		var values []string
		for name := range strings.SplitSeq(columns, ",") {
			values = append(values, row[name])
		}
		got = append(got, strings.Join(values, ","))
	}

	wantSet(w, fmt.Sprintf("%s of %s", columns, path), got, want...)
}

func wantSet(w *world, what string, got []string, want ...string) {
	w.t.Helper()
	if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
		w.t.Errorf("%s:\n got %q\nwant %q", what, got, want)
	}
}

// wantErased checks which records are marked as erased in a bronze table or the dead letters, and that they have no content.
func (w *world) wantErased(path string, ids ...string) {
	w.t.Helper()
	var got []string
	for _, row := range w.scan(w.snapshot(path)) {
		if row["operation"] != bronze.OpErased && row["error_class"] != bronze.OpErased {
			continue
		}
		got = append(got, row["topic"]+"-"+row["partition"]+"-"+row["offset"])

		for _, name := range []string{"kafka_key", "kafka_value", "headers", "before", "after", "source", "transaction", "value_schema",
			"key_schema", "reason"} {
			if has(row, name) {
				w.t.Errorf("an erased row of %s still has %s: %v", path, name, row)
			}
		}
	}

	wantSet(w, "the erased records of "+path, got, ids...)
}

// othersIn returns the rows of a table in which no column contains the secret, with all columns.
func (w *world) othersIn(path string) (texts []string) {
	w.t.Helper()
	for _, row := range w.scan(w.snapshot(path)) {
		text := fmt.Sprint(row)
		erased := row["operation"] == bronze.OpErased || row["error_class"] == bronze.OpErased
		if !erased && !strings.Contains(text, secret) {
			texts = append(texts, text)
		}
	}
	return texts
}

// freeze returns a function that checks that the objects with some prefixes are still exactly as they are now.
func (w *world) freeze(prefixes ...string) (wantUnchanged func()) {
	contents := func() map[string]string {
		all := map[string]string{}
		for _, prefix := range prefixes {
			for _, key := range w.list(prefix) {
				all[key] = string(w.read(key))
			}
		}
		return all
	}

	before := contents()
	if len(before) == 0 {
		w.t.Fatalf("there are no objects in %q", prefixes)
	}

	return func() {
		w.t.Helper()
		if after := contents(); !maps.Equal(before, after) {
			w.t.Errorf("the objects in %q have changed:\n got %q\nwant %q", prefixes, slices.Sorted(maps.Keys(after)),
				slices.Sorted(maps.Keys(before)))
		}
	}
}

// expire removes all files from a bronze table, as its retention does. They stay in the store.
func (w *world) expire(path, topic string) {
	w.t.Helper()
	s := w.snapshot(path)
	n, err := bronze.Expire(w.t.Context(), s, topic, time.Now().Add(time.Hour), bronze.Offsets(s, "", topic))
	if err != nil || n == 0 {
		w.t.Fatalf("%d rows of %s have expired: %v", n, path, err)
	}
}

// compact combines the files of a table.
func (w *world) compact(path string) {
	w.t.Helper()
	_, err := optimize.Run(w.t.Context(), w.snapshot(path).Table(), optimize.Options{TargetSize: 1 << 20, MinSize: 1 << 20})
	w.check(err)
}

// wantCleaned checks the tables of a receipt and their order. Each is described by its kind, path and number of erased rows.
func (w *world) wantCleaned(r *Receipt, want ...string) {
	w.t.Helper()
	var got []string
	for _, c := range r.Tables {
		got = append(got, fmt.Sprint(c.Kind, " ", c.Path, " ", c.Rows))
	}
	if !slices.Equal(got, want) {
		w.t.Errorf("the tables of the receipt:\n got %q\nwant %q", got, want)
	}
}

// wantNotReached checks that a receipt names what is always out of reach, and otherwise has exactly one entry with each text.
func (w *world) wantNotReached(r *Receipt, texts ...string) {
	w.t.Helper()
	texts = append(texts, "the source database, where you must delete", "backups")
	missing := slices.DeleteFunc(slices.Clone(texts), func(text string) bool {
		return slices.ContainsFunc(r.NotReached, func(entry string) bool { return strings.Contains(entry, text) })
	})
	if len(missing) > 0 || len(r.NotReached) != len(texts) {
		w.t.Errorf("not reached:\n got %q\nwant entries with %q", r.NotReached, texts)
	}
}

// watchedBucket calls a function before each operation, which fails if that returns an error.
type watchedBucket struct {
	objstore.Bucket
	mu     sync.Mutex
	before func(op, key string) error
}

func (b *watchedBucket) watch(before func(op, key string) error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.before = before
}

func (b *watchedBucket) announce(op, key string) error {
	b.mu.Lock()
	before := b.before
	b.mu.Unlock()
	if before == nil {
		return nil
	}
	return before(op, key)
}

func (b *watchedBucket) Get(ctx context.Context, key string) ([]byte, error) {
	if err := b.announce("read", key); err != nil {
		return nil, err
	}
	return b.Bucket.Get(ctx, key)
}

func (b *watchedBucket) ReadRange(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	if err := b.announce("read", key); err != nil {
		return nil, err
	}
	return b.Bucket.ReadRange(ctx, key, offset, length)
}

func (b *watchedBucket) Stat(ctx context.Context, key string) (objstore.Info, error) {
	if err := b.announce("read", key); err != nil {
		return objstore.Info{}, err
	}
	return b.Bucket.Stat(ctx, key)
}

func (b *watchedBucket) Put(ctx context.Context, key string, data []byte) error {
	if err := b.announce("write", key); err != nil {
		return err
	}
	return b.Bucket.Put(ctx, key, data)
}

func (b *watchedBucket) PutIfAbsent(ctx context.Context, key string, data []byte) error {
	if err := b.announce("write", key); err != nil {
		return err
	}
	return b.Bucket.PutIfAbsent(ctx, key, data)
}

func (b *watchedBucket) Create(ctx context.Context, key string) (io.WriteCloser, error) {
	if err := b.announce("write", key); err != nil {
		return nil, err
	}
	return b.Bucket.Create(ctx, key)
}

func (b *watchedBucket) Delete(ctx context.Context, key string) error {
	if err := b.announce("delete", key); err != nil {
		return err
	}
	return b.Bucket.Delete(ctx, key)
}

func (b *watchedBucket) List(ctx context.Context, prefix, after string) iter.Seq2[objstore.Info, error] {
	if err := b.announce("list", prefix); err != nil {
		return func(yield func(objstore.Info, error) bool) { yield(objstore.Info{}, err) }
	}
	return b.Bucket.List(ctx, prefix, after)
}
