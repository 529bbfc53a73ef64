package delta

import (
	"strings"
	"testing"

	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestMembersThatOnlyOtherWritersSetAreKept(t *testing.T) {
	t.Parallel()

	const entry = `{"commitInfo":{"tags":{"of":"commit"}}}
{"add":{"path":"a","size":1,"clusteringProvider":"liquid"}}
{"remove":{"path":"r","deletionTimestamp":9000000000000,"stats":"{}","tags":{"of":"remove"}}}
{"cdc":{"path":"c","tags":{"of":"cdc"}}}
{"sidecar":{"path":"s","sizeInBytes":2,"modificationTime":3,"tags":{"of":"sidecar"}}}
`

	got := expect.Must(new(parser).commit([]byte(entry)))
	expect.Equal(t, []string{got.CommitInfo.Tags["of"], got.Removes[0].Tags["of"], got.CDC[0].Tags["of"]}, []string{"commit", "remove", "cdc"})
	expect.Equal(t, []string{got.Adds[0].ClusteringProvider, got.Removes[0].Stats}, []string{"liquid", "{}"})
	expect.Equal(t, *got.Sidecars[0], Sidecar{Path: "s", SizeInBytes: 2, ModificationTime: 3, Tags: map[string]string{"of": "sidecar"}})

	last := parseHint([]byte(`{"version":1,"size":2,"parts":3,"sizeInBytes":4,"numOfAddFiles":5}`))
	expect.Equal(t, *last, hint{Version: 1, Size: 2, Parts: 3, SizeInBytes: 4, NumOfAddFiles: 5})
}

func TestACompactedFileIsReadInPlaceOfItsCommits(t *testing.T) {
	t.Parallel()

	lake := mem.New("lake")
	table := newTestTable(t, lake, nil)
	for _, file := range []string{"a", "b", "c", "d", "e"} {
		appendOne(t, table, file)
	}

	// It differs from the commits, which shows what was read.
	compacted := "t/" + logDir + versionName(1) + "." + versionName(4) + ".compacted.json"
	expect.NoError(t, lake.Put(t.Context(), compacted, []byte(`{"add":{"path":"abcd","partitionValues":{},"size":1}}`)))

	got := expect.Must(Open(t.Context(), lake, "t")).Cached()
	expect.Equal(t, []int64{got.Version, got.SizeBytes()}, []int64{5, 101})
}

func TestNumbersInStatisticsAreBounded(t *testing.T) {
	t.Parallel()

	longest := strings.Repeat("1", 400)
	for number, want := range map[string]bool{"1e-308": true, "1E99999": false, longest: true, longest + "1": false} {
		expect.Equal(t, boundedNumber(number) == number, want, number)
	}
}

func TestAnUnknownProtocolIsRefusedWithTheReason(t *testing.T) {
	t.Parallel()

	expect.Error(t, readable(&Protocol{MinReaderVersion: 3, MinWriterVersion: 6}), "can't be read here: its protocol is not valid")
	expect.Error(t, maintainable(&Protocol{MinWriterVersion: 8}, testSchema()), "can't be written here: it requires writer protocol version 8")
}
