package properties

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/testkit/parquetpages"
)

// lake remembers all objects that were written, even if they are deleted or replaced later.
type lake struct {
	objstore.Bucket
	mu      sync.Mutex
	written []storedObject
	// beforeCommit, if it is set, is called with the data of each PutIfAbsent, which it may delay.
	beforeCommit atomic.Pointer[func(data string)]
}

type storedObject struct {
	key  string
	data []byte
}

// decoded returns the object's key and bytes, with the decompressed pages of a Parquet file.
func (o storedObject) decoded() string {
	if !bytes.HasPrefix(o.data, []byte("PAR1")) {
		return o.key + string(o.data)
	}
	data, err := parquetpages.Unpack(o.data)
	must(err)
	return o.key + string(data)
}

func (l *lake) remember(key string, data []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.written = append(l.written, storedObject{key, bytes.Clone(data)})
}

// forget ends the memory of the objects that were written so far.
func (l *lake) forget() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.written = nil
}

func (l *lake) objects() []storedObject {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clip(l.written)
}

func (l *lake) Put(ctx context.Context, key string, data []byte) error {
	l.remember(key, data)
	return l.Bucket.Put(ctx, key, data)
}

func (l *lake) PutIfAbsent(ctx context.Context, key string, data []byte) error {
	if hook := l.beforeCommit.Load(); hook != nil {
		(*hook)(string(data))
	}

	l.remember(key, data)
	return l.Bucket.PutIfAbsent(ctx, key, data)
}

func (l *lake) Create(ctx context.Context, key string) (io.WriteCloser, error) {
	u := &upload{}
	u.finish = sync.OnceValue(func() error { return l.Put(ctx, key, u.Bytes()) })
	return u, nil
}

func (*lake) Close() error { return nil }

type upload struct {
	bytes.Buffer
	finish func() error
}

func (u *upload) Close() error { return u.finish() }

// tables returns the names of the tables in a directory.
func (l *lake) tables(directory string) (names []string) {
	for info, err := range l.List(context.Background(), directory, "") {
		must(err)
		name, rest, _ := strings.Cut(strings.TrimPrefix(info.Key, directory), "/")
		if strings.HasPrefix(rest, "_delta_log/") && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// read returns the rows of a table, and the types of its columns.
func (l *lake) read(path string) (all []object, types map[string]string) {
	table, err := delta.Open(context.Background(), l.Bucket, path)
	must(err)

	types = map[string]string{}
	for _, field := range table.Cached().Schema().Fields {
		types[field.Name] = fmt.Sprint(field.Type.Kind)
	}

	for batch, err := range rows.Scan(context.Background(), table.Cached(), rows.Options{Parallel: 1}) {
		must(err)
		var some []object
		must(json.Unmarshal(toJSON(batch.Record), &some))
		all = append(all, some...)
	}
	return all, types
}

// rowOf returns the source's values in a row of silver, whether they are in columns, structs, JSON texts or _rescued_data.
func rowOf(stored object) row {
	r := row{}
	r.add("", stored["_rescued_data"])
	r.add("", stored)
	maps.DeleteFunc(r, func(path string, _ any) bool {
		return strings.HasPrefix(path, "_") || strings.Contains(path, "_kafka_")
	})

	if stored["_cdc_deleted"] == true {
		r[deleted] = true
	}
	if stored["__END_AT"] != nil {
		r[ended] = true
	}
	return r
}

func (r row) add(path string, value any) {
	if text, ok := value.(string); ok && strings.HasPrefix(text, "{") {
		must(json.Unmarshal([]byte(text), &value))
	}

	switch value := value.(type) {
	case nil:
	case object:
		for _, name := range slices.Sorted(maps.Keys(value)) {
			r.add(strings.TrimPrefix(path+"."+name, "."), value[name])
		}
	default:
		// The column doc.at_day comes after the member at_day of the column doc.
		if member, ok := r[path]; ok && strings.HasSuffix(path, ".at_day") {
			r[path+"_original"] = member
		}
		r[path] = value
	}
}
