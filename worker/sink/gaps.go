package sink

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver/checks/advice"
	"sluice.io/sluice/worker/sink/rebuild"
)

// The notices about gaps. They only show what the bronze table stores, so any run can raise them again.
const (
	// kindGap is about records that never reached bronze. Its table is the topic.
	kindGap = "bronze-gap"
	// kindExpired is about a silver table that began after records had expired. Its subject is the topic.
	kindExpired = "bronze-expired"
	// kindEmptied is about records that were stored without a column. Its table is the topic, and its subject the column.
	kindEmptied = "column-emptied"
)

var gapKinds = []string{kindGap, kindExpired, kindEmptied}

var _ class.GapAccepter = (*connector)(nil)

func gapKey(g bronze.Gap) notice.Key {
	if column := g.EmptiedColumn(); column != "" {
		return notice.Key{Kind: kindEmptied, Table: g.Topic, Subject: column}
	}
	if g.Table != "" {
		return notice.Key{Kind: kindExpired, Table: g.Table, Subject: g.Topic}
	}
	return notice.Key{Kind: kindGap, Table: g.Topic}
}

// GapTopic returns the topic of a notice about gaps, or "" for any other notice.
func GapTopic(k notice.Key) string {
	switch k.Kind {
	case kindGap, kindEmptied:
		return k.Table
	case kindExpired:
		return k.Subject
	}
	return ""
}

// openGaps returns the open gaps of a topic that concern a configuration's tables, by their notice.
func openGaps(cfg *config.Sink, table *delta.Snapshot, topic string) map[notice.Key][]bronze.Gap {
	open := map[notice.Key][]bronze.Gap{}
	for _, g := range bronze.OpenGaps(table, topic) {
		if g.Table == "" || g.EmptiedColumn() != "" || config.PathMatches(cfg.SilverTable(topic), g.Table) {
			open[gapKey(g)] = append(open[gapKey(g)], g)
		}
	}
	return open
}

// ReportGaps raises the notices about the open gaps of a topic in its bronze table. It sends no requests.
func ReportGaps(reporter notice.Reporter, cfg *config.Sink, table *delta.Snapshot, topic string, connectors func() []cluster.Connector) {
	for key, gaps := range openGaps(cfg, table, topic) {
		if key.Kind != kindGap || !isRefetchedForUndo(reporter, cfg, table, gaps) {
			reporter.Raise(gapNotice(cfg, gaps, connectors()))
		}
	}
}

// isRefetchedForUndo reports whether an undo is fetching records of a topic again. They count as a gap until then, but the notice of the
// undo already explains that, and the advice for a gap would disturb it. Any gap that remains is reported afterwards.
func isRefetchedForUndo(reporter notice.Reporter, cfg *config.Sink, offsets *delta.Snapshot, gaps []bronze.Gap) bool {
	topic := gaps[0].Topic
	isFetching := bronze.IsBeingReset(offsets, topic) && rebuild.HasResetForUndo(offsets)
	if !isFetching && slices.ContainsFunc(gaps, func(g bronze.Gap) bool { return !rebuild.IsGapOfUndo(offsets, g) }) {
		return false
	}

	isOfTopic := func(k notice.Key) bool { return config.PathMatches(cfg.SilverTable(topic), k.Table) }
	return slices.ContainsFunc(reporter.Keys(apitypes.KindRebuildRunning), isOfTopic)
}

// EndClosedGap ends the notice about the missing records of a topic if its table has no such gap. A GapWatch would do that only later.
func EndClosedGap(reporter notice.Reporter, cfg *config.Sink, table *delta.Snapshot, topic string) {
	key := gapKey(bronze.Gap{Topic: topic})
	if len(openGaps(cfg, table, topic)[key]) == 0 {
		reporter.Clear(key)
	}
}

// gapNotice returns the notice about gaps that have the same key.
func gapNotice(cfg *config.Sink, gaps []bronze.Gap, connectors []cluster.Connector) notice.Notice {
	key, topic := gapKey(gaps[0]), gaps[0].Topic
	accept := notice.Command("sluice", "connector", "notices", cfg.Name, "--dismiss", key.Kind, "--table", key.Table)
	accept = "To accept the loss of these records instead: " + accept
	n := notice.Notice{Key: key, Standing: true, Reopens: true}
	if cfg.For(topic).Appends() {
		n = eventGapNotice(n, cfg, gaps)
		n.Repair = notice.Advise(n.Repair, accept)
		return n
	}

	text := fmt.Sprintf("%s is missing records of the topic %s %s. Kafka deleted them or they were skipped, so the tables that are built "+
		"from it may have missing or outdated rows.", layout.Of(cfg, topic).RecordsTable(), topic, describeGaps(gaps))
	if key.Kind == kindExpired {
		text = fmt.Sprintf("%s is built from %s, which is missing the records %s. They expired under bronze.retention.ms or were lost with an "+
			"earlier bronze table, so rows that have not changed since then are missing.", key.Table, cfg.BronzeTable(topic), describeGaps(gaps))
	}
	if key.Kind == kindEmptied {
		text = fmt.Sprintf("The column %s of %s was excluded, erased or awaiting review, so it may be NULL in the records %s, and in "+
			"the tables that are built from them.", key.Subject, topic, describeGaps(gaps))
	}

	unknown := onlyPrecedeGeneration(gaps)
	if unknown {
		text = fmt.Sprintf("%s continues on a new topic %s %s. If the previous topic had records that were not read, the tables that are built "+
			"from it may have missing or outdated rows.", layout.Of(cfg, topic).RecordsTable(), topic, describeFound(gaps))
	}

	hints := []string{"This notice is cleared when a complete snapshot has arrived."}
	if source, ok := snapshotSource(topic, connectors); ok && !unknown {
		hints = append(hints, "The connector "+source.Name+" takes one automatically while it is running.")
	} else {
		hints = append(hints, "To get one, "+rebuild.SnapshotAdvice([]string{topic}, connectors),
			"Records without snapshot markers, such as plain JSON, do not clear the notice, so dismiss it once the rows have been sent again.")
	}

	if unknown {
		hints = append(hints, describeCopies(gaps))
	} else if key.Kind == kindGap {
		hints = append(hints, "If the records were skipped and Kafka still has them, stop the connector and move its offsets back to fetch them.")
	}

	n.Text = text
	n.Repair = notice.Advise("", append(hints, accept)...)
	return n
}

// eventGapNotice completes the gapNotice of an appended table, which would store every event of a snapshot a second time.
func eventGapNotice(n notice.Notice, cfg *config.Sink, gaps []bronze.Gap) notice.Notice {
	topic := gaps[0].Topic
	table := layout.Of(cfg, topic).RecordsTable()
	switch {
	case n.Kind == kindEmptied:
		n.Text = fmt.Sprintf("The column %s of %s was excluded or erased for a time, so it may be NULL in the events %s. Stored events are "+
			"never updated, so dismiss this notice to keep them as they are.", n.Subject, topic, describeGaps(gaps))
	case n.Kind == kindExpired && !layout.Of(cfg, topic).HasRawRecords():
		_, isContinued := cfg.For(topic).Continues()
		n.Repair = notice.Advise(advice.RefetchTopics(cfg.Name, []string{topic}, isContinued), advice.Fetches,
			"If this notice stays, only a copy that `sluice backup` has made has the others.")
		n.Text = fmt.Sprintf("%s was created again after it was dropped or had lost its log, so it may be missing the events of the topic %s "+
			"%s.", n.Table, topic, describeGaps(gaps))
	case n.Kind == kindExpired:
		n.Text = fmt.Sprintf("%s is missing the events %s, which had expired in %s when it was built. They are lost, unless you restore a copy "+
			"that `sluice backup` has made.", n.Table, describeGaps(gaps), table)
	case onlyPrecedeGeneration(gaps):
		n.Text = fmt.Sprintf("%s continues on a new topic %s %s. If the previous topic had records that were not read, their events are "+
			"missing.", table, topic, describeFound(gaps))
		n.Repair = notice.Advise("", onlyTheProducer, describeCopies(gaps))
	default:
		_, isContinued := cfg.For(topic).Continues()
		n.Repair = notice.Advise(advice.RefetchTopics(cfg.Name, []string{topic}, isContinued), advice.Fetches,
			"If this notice stays, Kafka no longer has them.", onlyTheProducer)
		n.Text = fmt.Sprintf("%s is missing events of the topic %s %s, because they were skipped or Kafka has deleted them.", table, topic,
			describeGaps(gaps))
		if gaps[0].End >= lakeformat.GenerationSpan {
			n.Text += " Records are recognized by their offsets, so if you have skipped copies of the previous topic's records, dismiss this " +
				"notice instead of running the fix."
		}
	}

	return n
}

const onlyTheProducer = "Unless a copy that `sluice backup` has made has them, only the producer or a backup of Kafka can supply them. " +
	"Add only the missing events, since others may be stored twice, and then dismiss this notice."

// describeCopies returns the sentences to append if some of the gaps consist of copies.
func describeCopies(gaps []bronze.Gap) string {
	if !slices.ContainsFunc(gaps, func(g bronze.Gap) bool { return g.OfCopies }) {
		return ""
	}
	return "The records that were skipped at the start of the new topic count as copies of stored ones. If you have skipped too many, set " +
		"the offset of the first missing record with `sluice connector offsets set`. If none is missing, dismiss this notice."
}

// namedGaps limits the partitions that a notice names.
const namedGaps = 3

// describeGaps returns a text such as "before offset 3 of partition 0 (found at ...)". The time makes it differ from that of an earlier
// gap, so that the notice opens again.
func describeGaps(gaps []bronze.Gap) string {
	var parts []string
	for i, g := range gaps {
		if i < namedGaps {
			parts = append(parts, fmt.Sprintf("offset %d of partition %d", g.End, g.Partition))
		}
	}

	text := "before " + strings.Join(parts, ", ")
	if len(gaps) > namedGaps {
		text += fmt.Sprintf(", and in %d more partitions", len(gaps)-namedGaps)
	}
	return text + " " + describeFound(gaps)
}

func describeFound(gaps []bronze.Gap) string {
	foundMs := int64(0)
	for _, g := range gaps {
		foundMs = max(foundMs, g.FoundMs)
	}
	return "(found at " + time.UnixMilli(foundMs).UTC().Format(time.RFC3339) + ")"
}

// snapshotSource returns the one of Sluice's sources that writes a topic, unless its configuration forbids it to take snapshots by itself.
func snapshotSource(topic string, connectors []cluster.Connector) (source cluster.Connector, ok bool) {
	longest := 0 // one prefix may begin with another
	for _, c := range connectors {
		prefix := c.Config["topic.prefix"]
		if len(prefix) > longest && strings.HasPrefix(topic, prefix+".") {
			source = c
			longest = len(prefix)
		}
	}

	never := []string{"no_data", "never", "schema_only"} // the last two are Debezium's earlier names
	return source, longest > 0 && !slices.Contains(never, strings.ToLower(source.Config["snapshot.mode"]))
}

// HasOwnSource reports whether one of Sluice's sources writes a topic, and can take a snapshot of it.
func HasOwnSource(topic string, connectors []cluster.Connector) bool {
	_, ok := snapshotSource(topic, connectors)
	return ok
}

// AcceptGaps implements class.GapAccepter.
func (s *connector) AcceptGaps(ctx context.Context, n class.Node, key notice.Key) error {
	topic := GapTopic(key)
	table, err := s.opener(ctx, n)(s.ProgressTable(topic))
	if table == nil {
		return err
	}
	return bronze.AcceptGaps(ctx, table.Table(), openGaps(s.Sink, table, topic)[key])
}

// endFormerGaps ends the notices about the missing records and values of topics that the connector no longer reads. Their gaps stay with
// the bronze tables.
func (s *connector) endFormerGaps(n class.Node) {
	reporter := n.Cluster.Reporter(s.Name, s.agreed.Version)
	for _, kind := range gapKinds {
		notice.ClearIf(reporter, kind, func(k notice.Key) bool { return GapTopic(k) != "" && !s.Reads(GapTopic(k)) })
	}
	// Bronze raises this kind for a topic and a column, and silver for a whole table.
	notice.ClearIf(reporter, "column-held", func(k notice.Key) bool { return k.Subject != "" && !s.Reads(k.Table) })
}

// skipLoses reports whether moving a partition from its progress to an offset leaves a gap. It does, unless a partition that was never
// read begins where the log of a compacted topic does.
func (s *connector) skipLoses(ctx context.Context, n class.Node, from bronze.Progress, to class.Offset) (bool, error) {
	if from.Next >= 0 || to.Next == 0 {
		return from.Base+to.Next > from.Next && to.Next > 0, nil
	}
	cl, err := n.Kafka(ctx, s.ConsumerOverride)
	if err != nil {
		return false, err
	}

	log, err := cl.Offsets(ctx, to.Topic, to.Partition)
	if err != nil || to.Next > log[to.Partition].Start {
		return true, err
	}
	compacted, err := cl.OnlyCompacted(ctx, to.Topic)
	return !compacted, err
}

// SkipAdvice returns the commands that make a connector continue a partition at an offset.
func SkipAdvice(connector, topic string, partition int32, offset int64) string {
	return notice.Command("sluice", "connector", "stop", connector) + " && " +
		notice.Command("sluice", "connector", "offsets", "set", connector, fmt.Sprintf("%s/%d=%d", topic, partition, offset)) + " && " +
		notice.Command("sluice", "connector", "resume", connector)
}
