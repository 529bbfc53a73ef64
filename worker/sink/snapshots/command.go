package snapshots

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/class"
)

// command is a call of Request on its way to the loop. The loop sets message and err before it closes done.
type command struct {
	tables  []string
	message string
	err     error
	done    chan struct{}
}

// Request stores a request for snapshots, and returns sentences for the operator. A table is given by its name in the database, its topic
// or its path in the lake. Without any, it takes those that are due.
func (l *Loop) Request(ctx context.Context, tables []string) (string, error) {
	c := &command{tables: tables, done: make(chan struct{})}
	select {
	case l.commands <- c:
	case <-l.stopped:
		return "", cluster.Errorf(cluster.ErrConflict, "the task of %s is starting or moving; try again in a moment", l.Sink.Name)
	case <-ctx.Done():
		return "", ctx.Err()
	}

	select {
	case <-c.done:
		return c.message, c.err
	case <-ctx.Done():
		return "", ctx.Err()
	}
}

// obey implements Request on the loop's goroutine.
func (l *Loop) obey(ctx context.Context, names []string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()

	if err := l.refresh(ctx); err != nil {
		return "", err
	}
	if err := l.listen(ctx); err != nil {
		return "", err
	}
	if len(l.nextSignals) == 0 {
		return "", class.Invalidf("no snapshot can be requested, because %s", l.whyBusy())
	}

	tables, remarks, err := l.choose(ctx, names)
	if err != nil {
		return "", err
	}
	if len(tables) == 0 {
		return strings.Join(append(remarks, "No snapshot was requested. To copy a table that is not due, name it."), "\n"), nil
	}

	// A signal without an answer would hold up the new one for ever, so the command repeats it.
	for _, e := range l.registry.in(signalled) {
		if l.isUnanswered(e) {
			l.registry.enqueue(e.target)
		}
	}

	var saved []string
	for _, t := range tables {
		saved = append(saved, t.Name)
		if e := l.registry.find(t.Name); e.Phase != signalled || l.hasAnswer(e) { // A snapshot that has yet to begin serves this command too.
			l.registry.enqueue(t)
		}
	}

	summary := fmt.Sprintf("The request was saved, and Debezium will copy %s again. It pauses its other tables meanwhile. `%s` shows the "+
		"progress.", strings.Join(saved, ", "), notice.Command("sluice", "connector", "status", l.Sink.Name))
	if l.debezium.IsMySQL {
		remarks = append(remarks, "Do not alter any table until the snapshot is complete, since that can break Debezium.")
	}
	return strings.Join(append([]string{summary}, remarks...), "\n"), l.registry.save(ctx)
}

// choose returns the tables of a command, and sentences about them.
func (l *Loop) choose(ctx context.Context, names []string) (chosen []target, remarks []string, err error) {
	tables, err := l.resolve(ctx, names)
	if err != nil {
		return nil, nil, err
	}

	for _, t := range tables {
		r, err := l.review(ctx, t)
		switch {
		case err != nil:
			return nil, nil, err
		case l.Sink.For(t.Topic).Appends():
			return nil, nil, class.Invalidf("%s appends the events of %s, so a snapshot would add all its rows again", l.Sink.Name, t.Name)
		case r.obstacle != "" && len(names) > 0:
			return nil, nil, class.Invalidf("no snapshot of %s can be requested, because %s", t.Name, r.obstacle)
		case r.obstacle != "":
			remarks = append(remarks, fmt.Sprintf("%s is left out, because %s.", t.Name, r.obstacle))
		case r.exposure != "" && len(names) == 0:
			remarks = append(remarks, fmt.Sprintf("The snapshot of %s is left out unless you name it, because %s.", t.Name, r.exposure))
		default:
			chosen = append(chosen, t)
		}
	}

	if warning := strings.TrimSpace(l.lockWarning() + " " + l.headerWarning()); warning != "" && len(chosen) > 0 {
		remarks = append(remarks, warning)
	}
	return chosen, remarks, nil
}

// resolve returns the tables with some names or, without any, those that wait for an operator or for their turn.
func (l *Loop) resolve(ctx context.Context, names []string) ([]target, error) {
	tables := map[string]target{}
	for _, name := range names {
		found, err := l.targetsAt(ctx, name)
		if err == nil && len(found) == 0 {
			found, err = l.targetsNamed(ctx, name)
		}
		if err != nil {
			return nil, err
		}

		if len(found) == 0 {
			return nil, class.Invalidf("%s reads no table %s from the Debezium connector with the topic prefix %s: write its name as "+
				"SCHEMA.TABLE, and check that the sink selects its topic", l.Sink.Name, name, l.debezium.TopicPrefix)
		}
		for _, t := range found {
			tables[t.Name] = t
		}
	}

	if len(names) == 0 {
		tables = l.outstanding()
	}
	return slices.SortedFunc(maps.Values(tables), func(a, b target) int { return strings.Compare(a.Name, b.Name) }), nil
}

// outstanding returns the tables that need a snapshot which is not on its way, by name.
func (l *Loop) outstanding() map[string]target {
	tables := map[string]target{}
	for _, e := range l.registry.Tables {
		if e.Phase == failed || l.isUnanswered(e) || l.lacksRows(e) {
			tables[e.Name] = e.target
		}
	}

	for name, d := range l.due {
		e := l.registry.find(name)
		wasCopied := e.Failure == "" && e.Attempt.Ms >= d.sinceMs // Its notice may only be waiting for the next comparison.
		if !e.isActive() && !wasCopied {
			tables[name] = d.target
		}
	}
	return tables
}
