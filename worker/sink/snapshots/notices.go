package snapshots

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"sluice.io/sluice/internal/notice"
)

// KindDue is the kind of the notices about snapshots that are needed, under way or failed.
const KindDue = "snapshot-due"

// The subjects of these notices. They differ, so that dismissing one does not hide the next.
const (
	subjectProgress = ""
	subjectCommand  = "command"
	subjectFailed   = "failed"
)

func keyOf(t target, subject string) notice.Key {
	return notice.Key{Kind: KindDue, Table: cmp.Or(t.Path, t.Topic), Subject: strings.TrimSpace(t.Name + " " + subject)}
}

// report gives each table that waits for a snapshot one notice.
func (l *Loop) report() {
	open := map[string]notice.Notice{}
	for _, e := range l.registry.Tables {
		if e.Phase != idle {
			open[e.Name] = l.describeRequest(e)
		}
	}
	for _, d := range l.unanswered() {
		open[d.Name] = l.describeDue(d)
	}

	var all []notice.Notice
	for _, n := range open {
		all = append(all, n)
	}

	setup := l.headerWarning()
	if l.hasLooked && !l.hasSignalTopic {
		setup = "The sink cannot request snapshots, because it does not find the topic " + l.debezium.SignalTopic + ". Create it with one " +
			"partition, let the sink read and write it, and give Debezium the properties that `sluice source check FILE` prints."
	}
	if setup != "" {
		all = append(all, notice.Notice{Kind: KindDue, Table: l.debezium.SignalTopic, Text: setup})
	}
	notice.Sync(l.Notices, notice.OfKinds(KindDue), all...)
}

func (l *Loop) describeDue(d *dueTable) notice.Notice {
	r := cmp.Or(d.review, &review{})
	if r.allowsRequest() {
		reason := l.waitsFor
		if at := l.notBefore(d); time.Now().Before(at) {
			reason = "the table has just had one, and the next is possible at " + at.UTC().Format(time.RFC3339)
		}
		text := d.Name + " needs a snapshot, which the sink will request by itself." + waitText(reason)
		return notice.Notice{Key: keyOf(d.target, subjectProgress), Text: text}
	}

	n := notice.Notice{Key: keyOf(d.target, subjectCommand), Repair: l.commandFor(d.Name)}
	n.Text = fmt.Sprintf("%s needs a snapshot, but the sink does not request it by itself, because %s.", d.Name, cmp.Or(r.obstacle,
		r.exposure, r.risk))

	switch {
	case r.obstacle != "":
		n.Repair = notice.Advise(n.Repair, "The suggested command works only after that.")
	case r.exposure == "" && l.debezium.IsMySQL:
		n.Repair = notice.Advise(l.commandFor(), "The suggested command covers all tables that are due.")
	case r.exposure != "" && r.risk != "":
		n.Text += " Besides, " + r.risk + "."
	}

	n.Text = strings.TrimSpace(n.Text + " " + l.lockWarning())
	return n.Shortened()
}

func (l *Loop) describeRequest(e *entry) notice.Notice {
	trouble := func(text string, advice ...string) notice.Notice {
		repair := notice.Advise(l.commandFor(e.Name), advice...)
		return notice.Notice{Key: keyOf(e.target, subjectFailed), Text: text, Repair: repair}.Shortened()
	}
	progress := func(text string) notice.Notice {
		return notice.Notice{Key: keyOf(e.target, subjectProgress), Text: text}
	}

	switch {
	case e.Phase == failed:
		return trouble(fmt.Sprintf("The snapshot of %s has failed, so the table was not replaced: %s.", e.Name, e.Failure),
			"Request another one, or dismiss this notice.")
	case l.isUnanswered(e):
		return trouble(fmt.Sprintf("Debezium has not answered the signal for a snapshot of %s, and the sink does not repeat it.", e.Name),
			fmt.Sprintf("This command sends another signal. First check that Debezium runs, reads signals from %s, and sends notifications to "+
				"%s.", l.debezium.SignalTopic, l.debezium.NotificationTopic),
			"If Kafka requires SASL or TLS, Debezium needs these settings again as signal.consumer.*.",
			"After a restart, it may also wait for the next change in the database.")
	case l.lacksRows(e):
		return trouble(fmt.Sprintf("The snapshot of %s is incomplete, so the table is not replaced: %s. %s.", e.Name,
			miscount(e, l.counters[e.Name]), missingRowsAdvice))
	case e.Phase == queued && e.Failure != "":
		return progress(fmt.Sprintf("The snapshot of %s will be requested again, since %s.%s", e.Name, e.Failure, waitText(l.waitsFor)))
	case e.Phase == queued:
		return progress("A snapshot of " + e.Name + " will be requested." + waitText(l.waitsFor))
	case e.Phase == signalled:
		return progress(fmt.Sprintf("Debezium was asked for a snapshot of %s at %s, and has not completed it yet. If this lasts, "+
			"check that Debezium runs.", e.Name, time.UnixMilli(e.Attempt.Ms).UTC().Format(time.RFC3339)))
	case e.Phase == counting:
		return progress(fmt.Sprintf("Debezium has read %d rows of %s, which are on their way to the lake.", e.Scan.Rows, e.Name))
	}

	return progress("The snapshot of " + e.Name + " is complete, and is being applied to the table.")
}

func waitText(reason string) string {
	if reason == "" {
		return ""
	}
	return " The request is waiting, because " + strings.TrimSuffix(reason, ".") + "."
}

func (l *Loop) commandFor(tables ...string) string {
	return notice.Command(append([]string{"sluice", "source", "snapshot", l.Sink.Name}, tables...)...)
}

// headerWarning returns sentences if flattened events are missing a header.
func (l *Loop) headerWarning() string {
	advice := headerAdvice(l.debezium)
	if advice == "" {
		return ""
	}
	return "Debezium's flattened events are missing headers, so changes may be applied out of order, and snapshots and comparisons may " +
		"never begin. " + advice + "."
}

// lockWarning returns a sentence if a snapshot would lock the server.
func (l *Loop) lockWarning() string {
	if !l.debezium.IsMySQL || strings.EqualFold(l.debezium.Get("snapshot.locking.mode"), "none") {
		return ""
	}
	return "Unless Debezium has snapshot.locking.mode=none, a snapshot blocks all writes to the server until running statements have ended."
}

// hasAnswer reports whether Debezium has sent any notification since the signal of a table.
func (l *Loop) hasAnswer(e *entry) bool {
	_, after := l.notifications.split(e.Attempt.Notifications)
	return len(after) > 0
}

func (l *Loop) isUnanswered(e *entry) bool {
	return e.Phase == signalled && since(e.Attempt.Ms) > l.answerTimeout() && !l.hasAnswer(e)
}

// lacksRows reports whether rows of a completed snapshot are overdue.
func (l *Loop) lacksRows(e *entry) bool {
	c := l.counters[e.Name]
	return e.Phase == counting && c != nil && c.rows < e.Scan.Rows && time.Since(c.movedAt) > l.answerTimeout()
}
