package worker

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/cache"
	"sluice.io/sluice/internal/lake/objstore/stores"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/s3"
	"sluice.io/sluice/worker/tableio"
	"sluice.io/sluice/worker/tableio/outage"
	"sluice.io/sluice/worker/task/lease"
)

// These tests record what the layers of a task's lake do together: what reaches the store, and what is counted and signalled.

var opNames = map[storetest.Op]string{
	storetest.Get:         "Get",
	storetest.ReadRange:   "ReadRange",
	storetest.Stat:        "Stat",
	storetest.List:        "List",
	storetest.Put:         "Put",
	storetest.PutIfAbsent: "PutIfAbsent",
	storetest.Create:      "Create",
	storetest.Delete:      "Delete",
}

var errOutage = errors.New("the store is down")

// lakeRecorder has the lake of a Runtime, and the store below all of its layers.
type lakeRecorder struct {
	t       *testing.T
	rt      *Runtime
	cluster *standbyCluster
	store   *storetest.Bucket
	lake    objstore.Bucket
}

func newLakeRecorder(t *testing.T, url string) *lakeRecorder {
	r := &lakeRecorder{t: t, cluster: &standbyCluster{testCluster: newCluster()}}
	r.store = storetest.Wrap(expect.Must(stores.Open(t.Context(), url)))
	r.rt = expect.Must(New(Options{
		Ownership: r.cluster,
		Formats:   formats.Default(),
		Cache:     cache.New(1 << 20),
		OpenLake:  func(context.Context, string) (objstore.Bucket, error) { return r.store, nil },
	}))

	r.lake = expect.Must(sinkHost{r.rt}.Lake(t.Context(), url))
	t.Cleanup(func() { expect.NoError(t, r.lake.Close()) })
	return r
}

// want runs a step as a task of its own connector would, and compares its error and its record.
func (r *lakeRecorder) want(name string, step func(context.Context) error, wantErr error, want string) {
	r.t.Helper()
	defer r.store.Unhook()
	news, stop := r.rt.sinks.Watch(r.lake.URL(), []string{"silver/t"})
	defer stop()

	ctx, cancel := context.WithCancel(r.rt.sinks.Pays(r.rt.hard, name))
	ctx, fence := tableio.Watch(ctx)
	err := step(ctx)
	cancel()
	expect.ErrorIs(r.t, err, wantErr, name)

	var sent []string
	for _, request := range r.store.TakeRequests() {
		sent = append(sent, opNames[request.Op])
	}

	counted := r.rt.Stats().Requests[name]
	record := fmt.Sprintf("%v writes=%d reads=%d", sent, counted.Writes, counted.Reads)
	if len(news) > 0 {
		record += fmt.Sprint(" signalled=", r.rt.Progress().Versions[r.lake.URL()]["silver/t"])
	}
	if fence.Refused(err) {
		record += " refused"
	}
	expect.Equal(r.t, record, want, name)
}

// failOnce makes the next request fail. If its outcome is unknown, it takes effect nevertheless.
func (r *lakeRecorder) failOnce(err error) {
	r.store.Around(storetest.Any, func(_ context.Context, _ storetest.Request, send func() error) error {
		r.store.Unhook()
		if errors.Is(err, objstore.ErrUnknownOutcome) {
			return errors.Join(err, send())
		}
		return err
	})
}

func (r *lakeRecorder) commit(table string, version int) func(context.Context) error {
	return func(ctx context.Context) error {
		return r.lake.PutIfAbsent(ctx, fmt.Sprintf("%s/_delta_log/%020d.json", table, version), []byte("{}"))
	}
}

const recordedFile = "silver/t/a.parquet"

func (r *lakeRecorder) put(ctx context.Context) error {
	return r.lake.Put(ctx, recordedFile, []byte("rows"))
}
func (r *lakeRecorder) delete(ctx context.Context) error { return r.lake.Delete(ctx, recordedFile) }

func (r *lakeRecorder) upload(ctx context.Context) error {
	w, err := r.lake.Create(ctx, recordedFile)
	if err != nil {
		return err
	}

	_, first := w.Write([]byte("ro"))
	_, second := w.Write([]byte("ws"))
	return errors.Join(first, second, w.Close())
}

func (r *lakeRecorder) read(ctx context.Context) error {
	expect.Equal(r.t, string(expect.Must(r.lake.Get(ctx, recordedFile))), "rows")
	expect.Equal(r.t, string(expect.Must(r.lake.ReadRange(ctx, recordedFile, 1, 2))), "ow")
	for _, err := range r.lake.List(ctx, "silver/", "") {
		expect.NoError(r.t, err)
	}

	_, err := r.lake.Stat(ctx, recordedFile)
	return err
}

func (r *lakeRecorder) readTwice(ctx context.Context) error {
	object := cache.Object{Bucket: r.lake, Key: recordedFile, Version: cache.Version{Size: 4}}
	_, first := object.Get(ctx)
	_, second := object.Get(ctx)
	return errors.Join(first, second)
}

type silentCaller struct{}

func (silentCaller) AwaitsNetwork() {}
func (silentCaller) Failed(error)   {}
func (silentCaller) Recovered()     {}

func patiently(step func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error { return step(outage.With(ctx, silentCaller{})) }
}

func (r *lakeRecorder) wantRecords() {
	r.want("a small file", r.put, nil, "[Put] writes=1 reads=0")
	r.want("a deletion", r.delete, nil, "[Delete] writes=0 reads=0")
	r.want("an upload", r.upload, nil, "[Create] writes=1 reads=0")
	r.want("reads", r.read, nil, "[Get ReadRange List Stat] writes=1 reads=3")
	r.want("a commit", r.commit("silver/t", 1), nil, "[PutIfAbsent] writes=1 reads=0 signalled=1")
	r.want("another table", r.commit("silver/u", 7), nil, "[PutIfAbsent] writes=1 reads=0")
	r.want("a refused commit", r.commit("silver/t", 1), objstore.ErrExists, "[PutIfAbsent] writes=1 reads=0 refused")

	r.failOnce(objstore.ErrUnknownOutcome)
	r.want("an unknown outcome", r.commit("silver/t", 2), objstore.ErrUnknownOutcome, "[PutIfAbsent] writes=1 reads=0 signalled=2")
	r.failOnce(objstore.ErrUnknownOutcome)
	r.want("a commit that meets itself", patiently(r.commit("silver/t", 3)), objstore.ErrUnknownOutcome,
		"[PutIfAbsent PutIfAbsent] writes=2 reads=0 signalled=3")

	r.failOnce(errOutage)
	r.want("an outage", r.commit("silver/t", 4), errOutage, "[PutIfAbsent] writes=1 reads=0")
	r.failOnce(errOutage)
	r.want("a repeated commit", patiently(r.commit("silver/t", 4)), nil, "[PutIfAbsent PutIfAbsent] writes=2 reads=0 signalled=4")
	r.failOnce(errOutage)
	r.want("a repeated upload", patiently(r.upload), nil, "[Create Create] writes=2 reads=0")

	r.cluster.lost.Store(true)
	r.want("a commit without a lease", r.commit("silver/t", 5), nil, "[PutIfAbsent] writes=1 reads=0 signalled=5")
	r.want("a deletion without a lease", r.delete, lease.ErrMissing, "[] writes=0 reads=0")
	r.failOnce(errOutage)
	r.want("an outage without a lease", patiently(r.put), errOutage, "[Put] writes=1 reads=0")

	r.cluster.disputed.Store(true)
	r.want("a disputed commit", patiently(r.commit("silver/t", 6)), lease.ErrMissing, "[] writes=0 reads=0")
	r.want("a disputed upload", r.upload, lease.ErrMissing, "[] writes=0 reads=0")
	r.want("disputed reads", r.read, nil, "[Get ReadRange List Stat] writes=1 reads=3")
}

func TestRequestsOfATaskOnADisk(t *testing.T) {
	t.Parallel()

	r := newLakeRecorder(t, t.TempDir())
	r.wantRecords()
	r.want("no cache", r.readTwice, nil, "[Get Get] writes=0 reads=2")
}

func TestRequestsOfATaskOnS3(t *testing.T) {
	server := s3.Start(t, "minio")
	for name, value := range server.Env() {
		t.Setenv(name, value)
	}

	r := newLakeRecorder(t, server.URL("requests"))
	r.wantRecords()
	r.want("the cache", r.readTwice, nil, "[Get] writes=0 reads=1")
}

func TestRequestsOfAMerge(t *testing.T) {
	t.Parallel()

	for _, url := range []string{"file:///lake", "s3://bucket/lake"} {
		synctest.Test(t, func(t *testing.T) {
			lake := storetest.Wrap(expect.Must(stores.Open(t.Context(), t.TempDir()))).WithURL(url)
			n := startMerging(t, lake)
			before := n.rt.Stats().Requests["c"]
			version := n.rt.Progress().Versions[url][silverPath]
			n.lake.TakeRequests()

			appendToBronze(t, lake, routed("orders", 'u', 3, 2000), routed("orders", 'c', 11, 2001))
			awaitRows(t, lake, silverPath, 11)

			var changes []string
			for _, request := range n.lake.Requests(storetest.Write | storetest.Delete) {
				changes = append(changes, opNames[request.Op]+" "+path.Ext(request.Key))
			}
			slices.Sort(changes) // The files of a commit are uploaded at the same time.
			expect.Equal(t, strings.Join(changes, ", "), "Put .bin, Put .parquet, PutIfAbsent .json", url)

			after := n.rt.Stats().Requests["c"]
			expect.Equal(t, int(after.Writes-before.Writes), n.lake.Count(storetest.Write|storetest.List), url)
			expect.Equal(t, int(after.Reads-before.Reads), n.lake.Count(storetest.Read|storetest.Stat), url)
			expect.Equal(t, n.rt.Progress().Versions[url][silverPath], version+1, url)
		})
	}
}
