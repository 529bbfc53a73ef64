package tabletask

import (
	"context"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/config/props"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/sink/sinktask"
)

// Each node resolves a reference to a salt for itself, and a table accepts any salt for its first masks. So each table leaves a *marker*,
// an empty object named FINGERPRINT/TOPIC/PATH, and then lists those of its sink. The fingerprint is the one in the table's log. A
// difference stops no table, since nothing shows which salt is right, and a deliberate change looks the same until the last rebuild.

const (
	saltRecheckInterval = 10 * time.Minute
	// tablesPerSalt is how many tables with one salt the notice names.
	tablesPerSalt = 3
)

var saltsDiffer = notice.Key{Kind: "mask-lost", Subject: config.SaltKey}

// saltCheck is the hook that reports tables whose salts differ although they have the same reference.
type saltCheck struct {
	run    *tableRun
	prefix string
	marked map[string]string // the fingerprints that this run has stored, by path
	// isPending means that the markers must be compared once the time is due.
	isPending bool
	due       time.Time
}

type saltMarker struct{ key, fingerprint, path string }

func newSaltCheck(run *tableRun) *saltCheck {
	return &saltCheck{
		run:       run,
		prefix:    lakeformat.Columns + "salts/" + url.PathEscape(run.cfg.Name) + "/",
		marked:    map[string]string{},
		isPending: slices.Contains(run.env.Notices.Keys(saltsDiffer.Kind), saltsDiffer),
	}
}

// referencedSalt returns the unresolved salt of a configuration that masks columns with a reference, or "".
func referencedSalt(cfg *config.Sink) string {
	if salt := cfg.Raw[config.SaltKey]; salt != "" && config.HasReference(salt) && len(hiding.ListsOf(cfg).Masked) > 0 {
		return salt
	}
	return ""
}

func fingerprintOf(s *delta.Snapshot) (fingerprint string) {
	if s != nil {
		fingerprint, _ = s.Property(lakeformat.PropSalt)
	}
	return fingerprint
}

func (c *saltCheck) afterStep(ctx context.Context, tables []*silverTable) error {
	for _, table := range tables {
		if err := c.mark(ctx, table); err != nil {
			return fmt.Errorf("record the fingerprint of the salt of %s: %w", table.path, err)
		}
	}

	if c.isPending && !time.Now().Before(c.due) {
		c.due = time.Now().Add(saltRecheckInterval)
		if err := c.compare(ctx); err != nil { // Damage to another table must not stop this one.
			c.run.env.Log.Warn("cannot compare the salts of the connector's tables; trying again later", "error", err)
		}
	}
	return nil
}

// mark stores the marker of an open table, unless this run has done so. It also offers the fingerprint to starting nodes.
func (c *saltCheck) mark(ctx context.Context, table *silverTable) error {
	if table.merger == nil || table.isReplacing() || referencedSalt(table.cfg) == "" {
		return nil
	}

	s, _ := table.merger.Final()
	fingerprint := fingerprintOf(s)
	if fingerprint == "" || fingerprint == c.marked[table.path] {
		return nil
	}

	env := c.run.env
	name := cluster.SaltName(table.cfg.Name, props.SecretReferencesIn(referencedSalt(table.cfg)))
	env.Runner.Salts.Store(sinktask.Salt{Task: env.Task.ID, Name: name, Fingerprint: fingerprint}, nil)

	topic := slices.Concat(c.run.router.topicsOf(table.bronzePaths), c.run.env.Task.Topics)[0]
	if err := c.run.lake.Put(ctx, c.prefix+fingerprint+"/"+topic+"/"+url.PathEscape(table.path), nil); err != nil {
		return err
	}

	c.marked[table.path] = fingerprint
	c.isPending = true
	c.due = time.Time{}
	return nil
}

// withdrawSalts ends the evidence that mark has given to starting nodes.
func withdrawSalts(env *sinktask.TaskRun) {
	for salt := range env.Runner.Salts.Range {
		if salt.(sinktask.Salt).Task == env.Task.ID {
			env.Runner.Salts.Delete(salt)
		}
	}
}

// compare raises or clears the notice.
func (c *saltCheck) compare(ctx context.Context) error {
	isRead := map[string]bool{}
	for _, t := range c.run.env.Runner.Options.Ownership.Topics(c.run.cfg.Name) {
		isRead[t.Name] = c.run.cfg.Reads(t.Name)
	}

	bySalt := map[string][]saltMarker{}
	for o, err := range c.run.lake.List(ctx, c.prefix, "") {
		if err != nil {
			return err
		}

		name, _ := url.PathUnescape(strings.TrimPrefix(o.Key, c.prefix)) // Another program's object gets no topic.
		fingerprint, rest, _ := strings.Cut(name, "/")
		topic, path, _ := strings.Cut(rest, "/")
		isWritten := isRead[topic] && (c.run.cfg.SilverTable(topic) == path || layout.Of(c.run.cfg, topic).HasManyTables())
		if salt := referencedSalt(c.run.cfg.For(topic)); salt != "" && isWritten {
			bySalt[salt] = append(bySalt[salt], saltMarker{o.Key, fingerprint, path})
		}
	}

	for _, salt := range slices.Sorted(maps.Keys(bySalt)) {
		tables, err := c.differingTables(ctx, bySalt[salt])
		if err != nil {
			return err
		}
		if len(tables) > 1 {
			c.raise(salt, tables)
			return nil
		}
	}

	c.run.env.Notices.Clear(saltsDiffer)
	c.isPending = false
	return nil
}

// differingTables returns some tables for each fingerprint, unless all markers agree. It deletes the markers that it finds outdated.
func (c *saltCheck) differingTables(ctx context.Context, markers []saltMarker) (map[string][]string, error) {
	if !slices.ContainsFunc(markers, func(m saltMarker) bool { return m.fingerprint != markers[0].fingerprint }) {
		return nil, nil
	}

	tables := map[string][]string{}
	for _, m := range markers {
		if len(tables[m.fingerprint]) == tablesPerSalt {
			continue
		}

		s, err := layout.In(ctx, c.run.lake)(m.path)
		if err != nil {
			return nil, err
		}

		if fingerprintOf(s) == m.fingerprint {
			tables[m.fingerprint] = append(tables[m.fingerprint], m.path)
		} else if err := c.run.lake.Delete(ctx, m.key); err != nil {
			return nil, err
		}
	}

	return tables, nil
}

func (c *saltCheck) raise(salt string, tables map[string][]string) {
	var groups []string
	for _, paths := range tables {
		groups = append(groups, strings.Join(paths, ", "))
	}
	slices.Sort(groups)

	source := strings.Join(props.SecretReferencesIn(salt), " and ")
	c.run.env.Notices.Raise(notice.Notice{
		Key:      saltsDiffer,
		Standing: true,
		Text: fmt.Sprintf("Equal values have different masks, because %s was mistyped on a node or has changed. For example, one salt was "+
			"used for %s.", source, strings.Join(groups, ", and another for ")),
		Repair: fmt.Sprintf("# Give %s the same value on all nodes, and restart those that you correct.\n"+
			"# Then rebuild the tables with the other salt. They report rebuild-needed by their next change.", source),
	})
}
