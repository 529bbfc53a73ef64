package postgres

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/capture"
)

// PostgreSQL rejects the application's updates and deletes of a published table if its replica identity is missing, or if any of its
// publications cannot send that identity. So a fix is chosen by judging the table as it would be afterwards, in all its publications.

func (r *relation) hasIdentity() bool { return r.Identity == "f" || len(r.Replica) > 0 }

// identifiesBy reports whether the replica identity has all columns of a key. Without a key, all columns identify a row.
func (r *relation) identifiesBy(key []string) bool {
	return r.Identity == "f" || (len(key) > 0 && subset(key, r.Replica))
}

func (r *relation) isUnlogged() bool { return r.Unlogged }

// unsentColumn returns a generated column in the replica identity of a leaf for which PostgreSQL 18 rejects writes, or "".
func (p *publication) unsentColumn(r *relation) string {
	for _, a := range r.Columns {
		if p.version >= 18 && r.identifiesBy([]string{a.Name}) && !p.carries(&a) {
			return a.Name
		}
	}
	return ""
}

func (p *publication) sendGenerated() string {
	return "ALTER PUBLICATION " + ident(p.name) + " SET (publish_generated_columns = stored);"
}

// loadOtherPublications reads the publications of others, but only if a table may need another identity.
func (c *catalogue) loadOtherPublications(ctx context.Context, via *conn) error {
	mayChange := func(t *table) bool {
		key, _ := c.keyOf(t) // defects reports the error
		return slices.ContainsFunc(t.leaves, func(r *relation) bool {
			return r.Unlogged || !r.identifiesBy(key) || c.publication.unsentColumn(r) != ""
		})
	}
	if !slices.ContainsFunc(c.tables, mayChange) {
		return nil
	}

	names, err := query[struct{ Name string }](ctx, via,
		"SELECT pubname AS name FROM pg_publication WHERE oid <> %d AND (pubupdate OR pubdelete) ORDER BY 1", c.publication.OID)
	for _, n := range names {
		p, err := loadPublication(ctx, via, &capture.Options{Publication: n.Name})
		if err != nil {
			return err
		}
		c.others = append(c.others, p)
	}

	return err
}

// obstacle returns why writes to a leaf would be rejected once it is in own, or "". isNew means that its identity is only planned.
func (c *catalogue) obstacle(r *relation, own *publication, isNew bool) string {
	for _, p := range append([]*publication{own}, c.others...) {
		entries := c.entriesIn(p, r)
		if name := p.unsentColumn(r); name != "" && (p == own || len(entries) > 0) {
			return fmt.Sprintf("publication %s does not send its generated column %s", p.name, name)
		}

		for _, m := range entries {
			if (isNew || r.Identity == "f") && !m.coversIdentityOf(r) {
				return fmt.Sprintf("publication %s has a column list for it", p.name)
			}
			if r.Identity != "f" && isNew && m.Filter != "" { // it may use columns outside of the key
				return fmt.Sprintf("publication %s has a row filter for it", p.name)
			}
		}
	}

	return ""
}

// coversIdentityOf reports whether a column list, if there is one, surely has the replica identity of a leaf. No list covers FULL, and that
// of a partitioned table may number the columns differently.
func (m *member) coversIdentityOf(r *relation) bool {
	if m.Columns == nil {
		return true
	}

	isMissing := func(a attribute) bool {
		return slices.Contains(r.Replica, a.Name) && !slices.Contains(m.Columns, a.Number)
	}
	return r.Identity != "f" && m.Target == r.OID && !slices.ContainsFunc(r.Columns, isMissing)
}

// fit returns a leaf with the first identity that has the key and no obstacle: its present one, all columns, or the primary key.
// If there is none, it returns the obstacle to all columns.
func (c *catalogue) fit(r *relation, key []string, own *publication) (fitted *relation, obstacle string) {
	full, primary := *r, *r
	full.Identity = "f"
	primary.Identity, primary.Replica = "d", r.Primary
	if r.Deferrable {
		primary.Replica = nil
	}

	for _, candidate := range []*relation{r, &full, &primary} {
		if candidate.identifiesBy(key) && c.obstacle(candidate, own, candidate != r) == "" {
			return candidate, ""
		}
	}
	return nil, c.obstacle(&full, own, true)
}

// remedy returns the statements after which a table can be published, or else why there are none. Each is safe after those before it.
func (c *catalogue) remedy(t *table) (statements []string, obstacle string) {
	key, _ := c.keyOf(t) // defects reports the error
	own := *c.publication
	own.Generated = own.Generated || own.exists() || !own.forAllTables() // no script creates a missing one for all tables

	for _, r := range t.leaves {
		fitted, obstacle := c.fit(r, key, &own)
		if fitted == nil {
			return nil, obstacle
		}
		if c.publication.unsentColumn(fitted) != "" && !slices.Contains(statements, own.sendGenerated()) {
			statements = append(statements, own.sendGenerated())
		}
		if fitted != r {
			identity := map[string]string{"f": "FULL", "d": "DEFAULT"}[fitted.Identity]
			statements = append(statements, "ALTER TABLE "+qualified(r.id())+" REPLICA IDENTITY "+identity+";")
		}
	}

	return statements, ""
}

// withRemedy returns a finding about the replica identity of a table, and reports whether its Repair corrects that.
func (c *catalogue) withRemedy(t *table, text string) (*capture.Finding, bool) {
	statements, obstacle := c.remedy(t)
	if obstacle != "" {
		text += fmt.Sprintf(". With REPLICA IDENTITY FULL, PostgreSQL rejects updates and deletes, because %s: identify the rows by a "+
			"primary key that is not deferrable and has no generated column, or add %s to table.exclude.list", obstacle, t.id())
	}
	if c.publication.exists() && slices.Contains(statements, c.publication.sendGenerated()) {
		text += ". After the fix, all subscribers of the publication get its generated columns, and Sluice's sources copy its tables again"
	}
	return &capture.Finding{Table: t.id(), Text: text, Repair: strings.Join(statements, "\n")}, obstacle == ""
}

// harm returns a finding if PostgreSQL rejects updates and deletes of a table once it is logged and published. isSafe reports whether the
// table may be published after the finding's Repair, if any. Otherwise that takes it out of the publication.
func (c *catalogue) harm(t *table) (f *capture.Finding, isSafe bool) {
	p := c.publication
	i := slices.IndexFunc(t.leaves, func(r *relation) bool {
		return !r.hasIdentity() || p.unsentColumn(r) != "" || (r.Unlogged && c.obstacle(r, p, false) != "")
	})
	if i < 0 {
		return nil, true
	}

	r, subject := t.leaves[i], "table "+t.id().String()
	if r != t.relation {
		subject = fmt.Sprintf("partition %s of %s", r.id(), subject)
	}

	cause := "no replica identity (it has no primary key)"
	if r.hasIdentity() {
		cause = "a replica identity that cannot be published (" + c.obstacle(r, p, false) + ")"
	} else if len(r.Primary) > 0 {
		cause = "no replica identity (it has a primary key that is deferrable or not used for replication)"
	}

	f, isSafe = c.withRemedy(t, subject+" has "+cause+", so PostgreSQL rejects updates and deletes on it while it is published")
	f.Urgent = r.hasIdentity() && (p.Update || p.Delete) // a table without any identity may only ever get inserts
	listed := slices.DeleteFunc(append([]*relation{t.relation}, t.partitions...), func(r *relation) bool { return p.tables[r.OID] == nil })
	if !isSafe && len(listed) > 0 {
		f.Repair = p.alter("DROP", listed)
	}
	return f, isSafe
}

// harmedBy returns the tables, selected or not, whose updates and deletes may be rejected if the publication is created for all tables or
// begins to publish those operations.
func (d *database) harmedBy(ctx context.Context, cat *catalogue) (string, error) {
	p := cat.publication
	isAtRisk := func(r *relation) bool {
		m := cat.membership(r)
		if r.Unlogged || (m == nil && !p.forAllTables()) {
			return false
		}
		m = cmp.Or(m, &member{})
		return !r.hasIdentity() || p.unsentColumn(r) != "" || m.Columns != nil || m.Filter != ""
	}

	tables, err := loadTables(ctx, d.conn, slices.Sorted(slices.Values(cat.roots)))
	var harmed []string
	for _, t := range tables {
		if slices.ContainsFunc(t.leaves, isAtRisk) {
			harmed = append(harmed, t.id().String())
		}
	}
	return strings.Join(harmed, ", "), err
}
