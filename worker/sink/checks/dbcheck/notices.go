package dbcheck

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/silver/checks/upstream"
	"sluice.io/sluice/worker/source/reverify"
)

const (
	kindUnchecked = "database-unchecked"
	kindSkipped   = "source-table-skipped"
	kindStale     = "source-table-stale"
	// subject tells the notices of this package from others of their kinds.
	subject = "database"
	// overdueAfter is how long a table that a cascade may have changed can wait for its comparison without a notice.
	overdueAfter = 15 * time.Minute
	// maxScript is below the length at which the cluster cuts off the repair of a notice.
	maxScript = 3700
)

// IsUnpublished reports whether a notice says that Debezium does not get the changes of a table.
func IsUnpublished(n notice.Notice) bool { return n.Kind == kindSkipped && n.Subject == subject }

// ClearNotices ends the notices of a sink that no longer has an account.
func ClearNotices(reporter notice.Reporter) { syncNotices(reporter, nil) }

func syncNotices(reporter notice.Reporter, open []notice.Notice) {
	byKind := map[string][]notice.Notice{}
	for _, n := range open {
		byKind[n.Kind] = append(byKind[n.Kind], n)
	}

	isOurs := func(k notice.Key) bool { return k.Subject == subject }
	for _, kind := range []string{kindUnchecked, kindSkipped, reverify.KindDiffers, kindStale, lineage.KindSourceTableGone} {
		notice.Sync(reporter, notice.Where(kind, isOurs), byKind[kind]...)
	}
}

func newNotice(kind, topic, text, repair string) notice.Notice {
	return notice.Notice{Kind: kind, Table: topic, Subject: subject, Text: text, Repair: repair}
}

// report keeps the notices about the tables open, beside some others.
func (c *Checker) report(open []notice.Notice) {
	c.mu.Lock()
	defer c.mu.Unlock()

	switch err := c.refusalOfAll(); {
	case err != nil:
		open = append(open, c.sinkNotice(err))
	case len(c.tables) == 0:
		open = append(open, c.sinkNotice(errNoTables))
	case c.blocker.count > 1:
		open = append(open, c.sinkNotice(errors.New(c.blocker.text)))
	}

	for _, t := range c.tables {
		open = append(open, c.noticesOf(t)...)
	}
	syncNotices(c.Notices, open)
}

var errNoTables = errors.New("the account sees no table whose topic the sink merges: check its privileges, debezium.topic.prefix, and " +
	"Debezium's include lists among the sink's properties")

// noticesOf returns the notices about a table. The caller holds c.mu.
func (c *Checker) noticesOf(t table) (open []notice.Notice) {
	r := t.record
	topic := t.silver.Topic
	verify := notice.Command("sluice", "source", "verify", c.Sink.Name, t.name())
	switch {
	case t.Problem != nil:
		return []notice.Notice{c.unpublishedNotice(t)}
	case c.refusalOfAll() != nil:
		return nil
	case t.Unreadable != nil:
		open = append(open, c.uncheckedNotice(topic, t.ID, t.Unreadable))
	case r.failure.count > 1:
		open = append(open, c.uncheckedNotice(topic, t.ID, &capture.Finding{Text: r.failure.text, Repair: verify}))
	}

	if r.Difference.stands() {
		open = append(open, c.differsNotice(t, verify))
	}

	// A table that was just altered or published must not look healthy while it waits for its comparison. Cascades are too common for that.
	isOverdue := r.Doubt.Reason != "" && time.Since(time.UnixMilli(r.Doubt.FirstMs)) >= overdueAfter
	if t.Unreadable == nil && (isOverdue || r.Doubt.AlteredMs != 0 || r.Doubt.Reason == reasonUnlogged) {
		reason := cmp.Or(r.Doubt.Reason, "it was altered")
		open = append(open, newNotice(kindStale, topic, fmt.Sprintf("Rows of table %s may have changed without events, because %s. The sink "+
			"has not compared them with the database yet, but the command below does that now.", t.name(), reason), verify))
	}
	return open
}

// unpublishedNotice returns the notice about a table that has a Problem. The caller holds c.mu.
func (c *Checker) unpublishedNotice(t table) notice.Notice {
	text := fmt.Sprintf("Debezium does not get the changes of table %s: %s.", t.name(), t.Problem.Text)
	n := newNotice(kindSkipped, t.silver.Topic, text, "")
	if t.Problem.Repair != "" {
		n.Repair = notice.Advise(scriptWith(c.tables, t.Problem.Repair),
			"Run these statements in the database, in their order. They may also cover other tables that have this notice.")
		n.Text += " Unless topics are created automatically, create those of the tables before you run the fix, or all of Debezium's changes " +
			"stop."
	}

	n.Repair = notice.Advise(n.Repair,
		"The sink then finds out whether the table needs a snapshot. If you do not need the table, add its topic to topics.exclude.")
	return n.Shortened()
}

// scriptWith joins the repairs of all tables into as few scripts as fit into notices, and returns the one that has a given repair. A
// migration often adds many tables, and one script then publishes them all.
func scriptWith(tables []table, repair string) string {
	script := ""
	for _, t := range tables {
		if t.Problem == nil || strings.Contains(script, t.Problem.Repair) {
			continue
		}

		if len(script)+len(t.Problem.Repair) > maxScript {
			if strings.Contains(script, repair) {
				break
			}
			script = ""
		}
		script += t.Problem.Repair + "\n"
	}

	return strings.TrimSpace(script)
}

func (c *Checker) differsNotice(t table, verify string) notice.Notice {
	d := t.record.Difference
	n := newNotice(reverify.KindDiffers, t.silver.Topic, "", verify)
	if d.OnlyLayout {
		n.Information = true
		n.Text = fmt.Sprintf("The values of %s equal those of table %s, but it has not followed a migration: %s.", t.silver.Path, t.name(),
			d.Detail)
		n.Repair = ""
		return n
	}

	n.Text = fmt.Sprintf("%s differs from table %s in the database: %s.", t.silver.Path, t.name(), d.Detail)
	switch {
	case d.Obstacle != "":
		n.Text += " " + d.Obstacle + "."
		n.Repair = notice.Advise(verify, "This command lists the rows. If the difference is intended, dismiss this notice.")
	case t.record.snapshotAt.After(t.record.triedAt):
		n.Text += " A snapshot may have fixed that since, so the sink will compare the table again."
		n.Repair = notice.Advise(verify, "This command compares it now.")
	default:
		n.Text += " The table needs a snapshot."
		n.Repair = notice.Advise(upstream.SnapshotAdvice(c.Sink, t.name()),
			"This notice ends when a comparison finds the table equal. `"+verify+"` lists the rows.")
		if !t.record.snapshotAt.IsZero() {
			n.Repair = notice.Advise(n.Repair,
				"If a snapshot has not helped, Debezium or its converter changes values. Check its settings with `sluice source check FILE`.")
		}
	}

	if d.Unconfirmed {
		n.Repair = notice.Advise(n.Repair, "Debezium has sent nothing since the table was read, so check that it is running.")
	}
	return n.Shortened()
}

func (c *Checker) uncheckedNotice(topic string, id capture.TableID, why *capture.Finding) notice.Notice {
	return newNotice(kindUnchecked, topic, fmt.Sprintf("Table %s is still merged, but cannot be compared with the database: %s.",
		id, c.public(errors.New(why.Text))), c.Sink.DebeziumSource().Scrub(why.Repair)).Shortened()
}

func (c *Checker) sinkNotice(err error) notice.Notice {
	n := newNotice(kindUnchecked, "", "The sink still merges Debezium's events, but cannot compare its tables with the database: "+
		c.public(err), "")
	n.Standing = true
	n.EndsWithConfig = true
	return n
}

func goneNotice(topic string, id capture.TableID, presence capture.Presence) notice.Notice {
	cause, repair := "was dropped or renamed", ""
	switch presence {
	case capture.PartitionOfTable:
		cause = "is a partition, whose changes Debezium sends under the name of the partitioned table"
		repair = "# Read the partitioned table instead."
	case capture.PartitionedTable:
		cause = "is partitioned, and Debezium sends its changes under the names of the partitions, because the publication does not have " +
			"publish_via_partition_root"
	}

	return newNotice(lineage.KindSourceTableGone, topic, fmt.Sprintf("Table %s %s. The tables of its topic keep their last rows, and are "+
		"listed as abandoned.", id, cause), repair)
}

// whyNoSnapshot returns why a snapshot would not remove a difference, or would undo what the user has chosen. Otherwise it returns "".
func (c *comparison) whyNoSnapshot(v capture.Verdict) string {
	t := c.table
	cfg := t.silver.Config()
	keepsRows := cfg.SilverDeleteMode == "ignore" || cfg.SilverTruncateMode != "apply"
	switch {
	case v.Rows == 0 && v.Equal():
		return "A snapshot of an empty table has no record that shows its columns"
	case c.awaitsNullColumns:
		return "A snapshot would add no value"
	case t.staysUnfit(v):
		return "A snapshot would contain the same values"
	case v.SharedKeys && len(cfg.SilverKeys) > 0:
		return "Several rows have the same values in silver.keys, and a snapshot would not change that"
	case strings.ContainsAny(c.source.Skipped, "cud"):
		return "Debezium's skipped.operations skips changes, and a snapshot would apply them"
	case c.source.SnapshotMode == capture.NoData && v.Missing > 0:
		return "Debezium's snapshot.mode leaves out older rows, and a snapshot would add them"
	case keepsRows && (v.Extra > 0 || v.Partial):
		return "silver.delete.mode or silver.truncate.mode keeps rows that a snapshot could delete"
	case v.MayBeErased:
		return "A snapshot would bring back erased rows that are still in the database"
	}

	return ""
}
