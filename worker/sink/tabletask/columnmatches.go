package tabletask

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/lakejson"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/worker/privacy/hiding"
)

// This file has the objects by which the tasks of a connector, and their later runs, learn where a name has matched and where it has not.
//
// A *name* is a column that a property mentions. If no table has it, it is probably misspelt, and gets a notice after a grace period in
// which other tables may still show it. A name is *open* until the lake records a match.

// recall takes over the names that an earlier run has missed, since that may have ended before it could raise their notices. It sends no
// requests for a name that this run has checked.
func (n *columnNames) recall(ctx context.Context) {
	if n.recallAt.IsZero() || time.Now().Before(n.recallAt) {
		return
	}

	n.recallAt = time.Time{}
	for _, x := range n.open {
		if x.found || x.missed {
			continue
		}
		wasMissed, err := anyObject(ctx, n.run.lake, x.missedPrefix()+"-")
		if err != nil {
			n.recallAt = time.Now().Add(foundPoll)
			return
		}
		x.missed = wasMissed
	}
}

// billedFoundPoll replaces foundPoll on object storage once the notice has been raised.
const billedFoundPoll = 6 * time.Hour

// report raises and clears the notices. If the store fails, it tries again later.
func (n *columnNames) report(ctx context.Context) {
	n.reportIf(ctx, func(x *columnName) bool { return x.found || x.missed })
}

// reportIf is report for some of the names that were found or missed.
func (n *columnNames) reportIf(ctx context.Context, isChosen func(*columnName) bool) {
	n.open = slices.DeleteFunc(n.open, func(x *columnName) bool {
		if !isChosen(x) || time.Now().Before(x.due) {
			return false
		}
		x.due = time.Now().Add(foundPoll)
		var err error

		if x.found {
			err = n.run.lake.Put(ctx, x.foundPrefix()+x.foundIn, nil)
		} else {
			err = n.foundElsewhere(ctx, x)
		}

		switch {
		case err == nil:
			n.reporter.Clear(x.key())
		case x.found, !errors.Is(err, objstore.ErrNotFound):
		case time.Now().Before(x.graceEnds):
			x.due = x.graceEnds
			_ = n.storeMisses(ctx, x) // raise tries again
		case x.raised < 2 && n.raise(ctx, x) == nil: // twice: another task may have raised it at the same time
			x.raised++
		case x.raised >= 2 && objstore.Remote(n.run.lake): // A task that finds the name clears the notice itself, and listings cost money.
			x.due = time.Now().Add(billedFoundPoll)
		}

		return err == nil
	})
}

// foundElsewhere returns objstore.ErrNotFound unless a name has matched in a topic that it still applies to.
func (n *columnNames) foundElsewhere(ctx context.Context, x *columnName) error {
	for o, err := range n.run.lake.List(ctx, x.foundPrefix(), "") {
		if err != nil {
			return err
		}

		topic := strings.TrimPrefix(o.Key, x.foundPrefix())
		own := x.cfg.ForTopics(topic)
		// x.Setting is the plain property, and x.name the key under which it is set. They differ if a topic has its own value.
		applies := x.name != x.Setting || own.KeyName(x.Setting) == x.name || listsColumn(own, x.Setting, x.Column)
		if x.cfg.Reads(topic) && applies {
			return nil
		}
		if !x.cfg.Reads(topic) {
			x.removedTopic = topic
		}
	}

	_, err := n.run.lake.Get(ctx, x.missedPrefix()) // where a65f80c4 has noted it
	if errors.Is(err, objstore.ErrNotFound) {
		return n.foundInOtherList(ctx, x)
	}
	return err
}

// foundInOtherList is foundElsewhere for a name that has moved between the masks and the exclusions, while its tables get no changes.
func (n *columnNames) foundInOtherList(ctx context.Context, x *columnName) error {
	other := map[string]string{config.MaskKey: config.ExcludeKey, config.ExcludeKey: config.MaskKey}[x.name]
	if other == "" {
		return objstore.ErrNotFound
	}

	prefix := hiding.FoundPrefix(x.cfg, other, x.Column)
	for o, err := range n.run.lake.List(ctx, prefix, "") {
		if err != nil {
			return err
		}
		if topic := strings.TrimPrefix(o.Key, prefix); x.cfg.Reads(topic) && listsColumn(x.cfg.For(topic), x.Setting, x.Column) {
			return nil
		}
	}

	return objstore.ErrNotFound
}

func (name *columnName) foundPrefix() string {
	return hiding.FoundPrefix(name.cfg, name.name, name.Column)
}

func (name *columnName) missedPrefix() string {
	return hiding.MissedPrefix(name.cfg, name.name, name.Column)
}

// missedIn is the object about a table that lacks a name.
type missedIn struct {
	Version int      `json:"version"`
	Table   string   `json:"table"`
	Columns []string `json:"columns"`
	Keys    []string `json:"keys,omitempty"`
}

// storeMisses stores what this run has seen of the tables that lack a name.
func (n *columnNames) storeMisses(ctx context.Context, x *columnName) error {
	for table, missed := range x.among {
		key := fmt.Sprintf("%s-%.8x", x.missedPrefix(), sha256.Sum256([]byte(table)))
		if err := lakejson.MissedColumn.Write(ctx, n.run.lake, key, missed); err != nil {
			return err
		}
		delete(x.among, table)
	}

	return nil
}

// tablesWithout returns what all runs have seen of the tables that lack a name.
func (n *columnNames) tablesWithout(ctx context.Context, x *columnName) (all []missedIn, err error) {
	if err := n.storeMisses(ctx, x); err != nil {
		return nil, err
	}

	for o, err := range n.run.lake.List(ctx, x.missedPrefix()+"-", "") {
		if err != nil {
			return nil, err
		}

		m, err := lakejson.Read[missedIn](ctx, lakejson.MissedColumn, n.run.lake, o.Key)
		if err != nil {
			return nil, err
		}
		if m != nil {
			all = append(all, *m)
		}
	}

	return all, nil
}
