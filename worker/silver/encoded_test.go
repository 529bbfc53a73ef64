package silver_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/table/progress"
)

// encodeTogether is like encode for the next records of several partitions on the node c. It also returns their encoders.
func (c *contributor) encodeTogether(partitions ...[]string) (ch chunk, rowEncoders []*silver.RowEncoder) {
	expect.Must(c.merger.Refresh(c.t.Context()))
	for i, values := range partitions {
		encoder := c.merger.Layout("t").NewRowEncoder(int32(i))
		batch := silver.Batch{ProgressKey: progress.AppendedKey("t", int32(i))}
		batch.Version = max(0, c.merger.Progress(batch.ProgressKey))
		for _, value := range values {
			changes := c.eventAt(int32(i), batch.Version, value)
			if expect.Must(encoder.Add(changes)) {
				batch.Changes = append(batch.Changes, changes...)
			}
			batch.Version++
		}

		rowEncoders = append(rowEncoders, encoder)
		ch.batches = append(ch.batches, batch)
	}

	ch.files = expect.Must(silver.Encode(c.t.Context(), rowEncoders))
	c.must(ch.files.Upload(c.t.Context()))
	return ch, rowEncoders
}

func TestTheRowEncodersOfANodeShareOneFileForEachPartitionOfTheTable(t *testing.T) {
	t.Parallel()

	x := newSink(t, appendFormat, "silver.partition.by=p,q", "format.append.split=array")
	const aa, ab, ba = `{"p":"a","q":"a","n":1}`, `{"p":"a","q":"b","n":2}`, `{"q":"a","p":"b"}`
	c := x.contribute(x.b, 3)
	c.append(aa)

	endsWithMisfit := `[{"p":"c","q":"c"},{"p":"c","q":"c","n":"x"}]`
	ch, _ := c.encodeTogether(nil, []string{aa, ab, aa, "[" + ba + "," + aa + "]"}, []string{ab, ab, endsWithMisfit})
	result := expect.Must(c.merger.Append(t.Context(), ch.batches, ch.files))
	expect.Equal(t, []int{result.Events, result.Upserted, x.newest().NumFiles()}, []int{9, 9, 5})
	expect.Equal(t, c.merger.Stats().Rows, 10)

	var got []string
	for _, row := range x.storedRows() {
		got = append(got, strings.ReplaceAll(fmt.Sprintf("%s%s%s", row["_event_id"], row["p"], row["q"]), `"`, ""))
	}
	expect.Prints(t, slices.Sorted(slices.Values(got)), "[t-1-0aa t-1-1ab t-1-2aa t-1-3aa t-1-3ba t-2-0ab t-2-1ab t-2-2cc t-2-2cc t-3-0aa]")

	again := expect.Must(c.merger.Append(t.Context(), ch.batches, ch.files))
	expect.Equal(t, again.Events+again.Upserted, 0)
	expect.Must(c.merger.Merge(t.Context(), []silver.Batch{{ProgressKey: progress.AppendedKey("t", 3), Version: 2}}))
}

func TestRowEncodersAreOutdatedIfAnotherOwnerHasTheFirstRecordOfAny(t *testing.T) {
	t.Parallel()

	for partition := range int32(3) {
		x, two := newSink(t, appendFormat), []string{`{"n":1}`, `{"n":2}`}
		c := x.contribute(x.b, 3)
		c.append(two...)
		ch, _ := c.encodeTogether(two, two, two)
		x.contribute(x.b, partition).append(two[0])
		expect.Equal(t, errors.Is(c.commit(ch), silver.ErrOutdated), true, partition)
	}
}

func TestEncodedRowsSurviveANewMemberUnderColumnMapping(t *testing.T) {
	t.Parallel()

	a, b, _ := twoContributors(t, asStructs, "silver.compatibility=full")
	a.append(`{"v":{"a":1}}`)
	waiting := a.encode(a.decode(`{"v":{"a":2}}`))
	b.append(`{"v":{"b":3}}`)
	a.must(a.commit(waiting))
	expect.Equal(t, a.has(`"v":{"a":2,"b":null}`), true)
}

func TestARowEncoderLeavesOldRecordsAndFurtherPartitionsToTheMerge(t *testing.T) {
	t.Parallel()

	a, _, _ := twoContributors(t, "silver.partition.by=n")
	encoder := a.merger.Layout("t").NewRowEncoder(0)
	var merged []int64
	for offset := range int64(19) {
		changes := a.eventAt(0, offset, fmt.Sprintf(`{"n":%d}`, offset%17+offset/18))
		changes[0].Record.TimestampMs = 1 + offset/7
		if expect.Must(encoder.Add(changes)) {
			merged = append(merged, offset)
		}
	}

	expect.Equal(t, merged, []int64{0, 1, 17}, "a stored record, the sample, and the 17th partition")
	expect.Equal(t, encoder.Times(), []silver.TimeRun{{Ms: 1, Rows: 5}, {Ms: 2, Rows: 7}, {Ms: 3, Rows: 4}})
}

func TestARowEncoderCountsLargeRowsAtOnceAndEncodesThemEarly(t *testing.T) {
	t.Parallel()

	const size = 400 << 10
	a, _, _ := twoContributors(t)
	a.append(`{"s":"a"}`)
	large := `{"s":"` + strings.Repeat("a", size) + `"}`
	ch, rowEncoders := a.encodeTogether(slices.Repeat([]string{large}, 2), slices.Repeat([]string{large}, 7), []string{`{"s":"a"}`})
	if few, many := rowEncoders[0].Bytes(), rowEncoders[1].Bytes(); few < 2*size || many > 5*size || rowEncoders[2].Bytes() == 0 {
		t.Errorf("two large rows take %d bytes, seven %d, and a small one %d", few, many, rowEncoders[2].Bytes())
	}

	a.must(a.commit(ch))
	stored, _ := a.newest().NumRecords()
	expect.Equal(t, stored, 13)
}

func TestWhichTablesTakeRowsWithoutAMerge(t *testing.T) {
	t.Parallel()

	for settings, want := range map[string]bool{"": true, "silver.keys=n": false, review + " columns.approved=*.n": false} {
		x := newAppended(t, strings.Fields(settings)...)
		x.merge(x.eventAt(0, 0, `{"n":1}`)...)
		expect.Equal(t, x.m.Layout("t") != nil, want, settings)
		expect.Equal(t, x.m.Layout("new") != nil, false, settings)
	}
}
