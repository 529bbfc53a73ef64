package export

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
)

// This file tells the readers of an appended table up to which time it is complete. An *attempt* is one try to publish a version of the
// Delta table as an Iceberg snapshot, and that time goes into the snapshot's summary.

const (
	// validThroughKey is the entry of a summary with the Kafka timestamp up to which all partitions are complete. Iceberg's sink writes it.
	validThroughKey    = "kafka.connect.valid-through-ts"
	validThroughLayout = "2006-01-02T15:04:05.000Z"
	// maxLookBack limits the commits in which one publication seeks the last records of the partitions.
	maxLookBack = 300
)

// Inputs are the topics of an appended silver table.
type Inputs struct {
	Topics []Topic
	// Merged returns the last version of each bronze table that a version of the silver table contains, by path.
	Merged func(*delta.Snapshot) map[string]int64
}

// Topic is a topic, and the path of its bronze table. That is empty if the silver table is written without one.
type Topic struct {
	Name, Bronze string
	Partitions   int32
}

// lastRecord is the record with the highest offset that was seen in a partition. Its timestamp is in microseconds.
type lastRecord struct{ offset, timestamp int64 }

// lastRecords has the last record of each partition. That counts, and not the latest timestamp, because a single record from a wrong clock
// would otherwise mark its partition as complete for good.
type lastRecords map[int32]lastRecord

func (last lastRecords) add(partition int32, record lastRecord) {
	known, isKnown := last[partition]
	if !isKnown || record.offset > known.offset {
		last[partition] = record
	}
}

// topicTimes has the last records in a version of a table.
type topicTimes struct {
	table   string
	version int64
	last    lastRecords
}

// timesByTopic is kept by a pointer, so that a Publication can be compared.
type timesByTopic map[string]topicTimes

// addValidThrough adds the lowest timestamp among the last records of all partitions to a summary, as Iceberg's sink does. While one of
// them is unknown, the value of the parent remains true.
//
// If the last records of three partitions are from 10:05, 10:02 and 10:07, the table is complete through 10:02.
func (a *attempt) addValidThrough(ctx context.Context, summary map[string]string, parent *snapshot) error {
	if a.Inputs == nil || len(a.Inputs.Topics) == 0 || !isAppended(a.exporter.snapshot) {
		return nil
	}
	if parent != nil && parent.Summary[validThroughKey] != "" {
		summary[validThroughKey] = parent.Summary[validThroughKey]
	}

	merged := a.Inputs.Merged(a.exporter.snapshot)
	lowest := int64(math.MaxInt64)
	for _, topic := range a.Inputs.Topics {
		last, err := a.lastOfTopic(ctx, topic, merged)
		if err != nil {
			return fmt.Errorf("read the timestamps of %s: %w", topic.Name, err)
		}

		if len(last) == 0 || len(last) < int(topic.Partitions) {
			return nil
		}
		for _, record := range last {
			lowest = min(lowest, record.timestamp)
		}
	}

	summary[validThroughKey] = time.UnixMicro(lowest).UTC().Format(validThroughLayout)
	return nil
}

// lastOfTopic returns the last records of a topic that the exported version contains.
func (a *attempt) lastOfTopic(ctx context.Context, topic Topic, merged map[string]int64) (lastRecords, error) {
	if topic.Bronze == "" {
		return a.lastTimes(ctx, topic, a.exporter.snapshot, a.exporter.snapshot.Version)
	}
	version, isMerged := merged[topic.Bronze]
	if !isMerged {
		return nil, nil
	}

	bronze, err := a.to.Open(ctx, topic.Bronze)
	if errors.Is(err, delta.ErrNotTable) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return a.lastTimes(ctx, topic, bronze.Cached(), version)
}

// lastTimes returns the partitions' last records up to a version of the table of s. It goes back from there until it has seen each
// partition, or has reached the version at which the last call began. So it usually reads a few columns of one file for each node.
func (a *attempt) lastTimes(ctx context.Context, topic Topic, s *delta.Snapshot, version int64) (lastRecords, error) {
	a.times = cmp.Or(a.times, &timesByTopic{})
	known := (*a.times)[topic.Name]
	if known.table != s.Metadata.ID || known.version > version {
		known = topicTimes{version: -1}
	}

	last := lastRecords{}
	for v := version; v > max(known.version, version-maxLookBack) && len(last) < int(topic.Partitions); v-- {
		err := readTimes(ctx, s, v, topic, last)
		if errors.Is(err, delta.ErrVersionNotFound) || errors.Is(err, objstore.ErrNotFound) { // The commit has expired, or was erased.
			break
		}
		if err != nil {
			return nil, err
		}
	}

	for partition, record := range known.last {
		last.add(partition, record)
	}
	(*a.times)[topic.Name] = topicTimes{s.Metadata.ID, version, last}
	return last, nil
}

// readTimes adds the records that a commit has appended, if it has a partition that last is missing.
func readTimes(ctx context.Context, s *delta.Snapshot, version int64, topic Topic, last lastRecords) error {
	// The offset of a partition is a txn whose name ends with /TOPIC/PARTITION in bronze, and with :TOPIC:PARTITION in silver.
	separator, read := "/", readBronzeTimes
	if topic.Bronze == "" {
		separator, read = ":", readSilverTimes
	}

	isMissing := func(t *delta.Txn) bool {
		i := strings.LastIndex(t.AppID, separator)
		partition, err := strconv.ParseInt(t.AppID[i+1:], 10, 32)
		_, seen := last[int32(partition)]
		return err == nil && !seen && strings.HasSuffix(t.AppID[:max(i, 0)], separator+topic.Name)
	}

	var files []*delta.Add
	for commit, err := range s.Table().Commits(ctx, version, version) {
		if err != nil {
			return err
		}
		if slices.ContainsFunc(commit.Txns, isMissing) {
			files = slices.DeleteFunc(slices.Clone(commit.Adds), func(f *delta.Add) bool { return !f.DataChange })
		}
	}

	if len(files) == 0 {
		return nil
	}
	return read(ctx, s, files, topic.Name, last)
}

// readSilverTimes adds the records of the rows in some files. The time of an appended event is that of its record.
func readSilverTimes(ctx context.Context, s *delta.Snapshot, files []*delta.Add, topic string, last lastRecords) error {
	o := rows.Options{Columns: []string{"_event_id", "_cdc_timestamp"}, Files: files, Parallel: 1, Reuse: true}
	for batch, err := range rows.Scan(ctx, s, o) {
		if err != nil {
			return err
		}

		for i := range int(batch.Record.NumRows()) {
			partition, offset, ok := placeInTopic(columnar.ValueAt(batch.Record.Column(0), schema.Of(schema.String), i).Str, topic)
			timestamp := columnar.ValueAt(batch.Record.Column(1), schema.Of(schema.Timestamp), i).Int
			if ok && timestamp > 0 {
				last.add(partition, lastRecord{offset, timestamp})
			}
		}
	}

	return nil
}

// placeInTopic parses an _event_id, which is TOPIC-PARTITION-OFFSET. ok is false if it is not one of the topic.
func placeInTopic(id, topic string) (partition int32, offset int64, ok bool) {
	rest, hasTopic := strings.CutPrefix(id, topic)
	partitionText, offsetText, _ := strings.Cut(strings.TrimPrefix(rest, "-"), "-")
	number, partitionErr := strconv.ParseInt(partitionText, 10, 32)
	offset, offsetErr := strconv.ParseInt(offsetText, 10, 64)
	return int32(number), offset, hasTopic && strings.HasPrefix(rest, "-") && partitionErr == nil && offsetErr == nil
}

func readBronzeTimes(ctx context.Context, s *delta.Snapshot, files []*delta.Add, _ string, last lastRecords) error {
	o := rows.Options{Columns: []string{"partition", "offset", "kafka_timestamp"}, Files: files, Parallel: 1, Reuse: true}
	for batch, err := range rows.Scan(ctx, s, o) {
		if err != nil {
			return err
		}

		for i := range int(batch.Record.NumRows()) {
			partition := int32(columnar.ValueAt(batch.Record.Column(0), schema.Of(schema.Integer), i).Int)
			offset := columnar.ValueAt(batch.Record.Column(1), schema.Of(schema.Long), i).Int
			timestamp := columnar.ValueAt(batch.Record.Column(2), schema.Of(schema.Timestamp), i).Int
			if timestamp > 0 { // A record may have none.
				last.add(partition, lastRecord{offset, timestamp})
			}
		}
	}

	return nil
}
