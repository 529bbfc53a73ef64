package export

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/iceberg/catalog"
	"sluice.io/sluice/internal/lake/iceberg/foreign"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/expect"
)

// published is a table with the catalog that has its entry. Its data files exist only in the log.
type published struct {
	*fixture
	catalog.Iceberg
	Publication
	entry   json.RawMessage
	commits int
	// vends is the answer to MayVend, and refusal that to a commit with a data path.
	vends   bool
	refusal error
}

var eventColumns = []schema.Field{
	column("id", schema.Of(schema.Long)), column("at", schema.Of(schema.Timestamp)), column("_event_id", schema.Of(schema.String)),
}

// publishing runs a test in simulated time, with an appended table.
func publishing(t *testing.T, o delta.CreateOptions, test func(*published)) {
	synctest.Test(t, func(t *testing.T) {
		p := &published{fixture: newFixture(t)}
		p.Path, p.Publication.Name = "silver/events", catalog.Identifier{Namespace: []string{"db"}, Name: "events"}

		o.Schema.Fields = slices.Concat(eventColumns, o.Schema.Fields)
		properties := map[string]string{delta.PropAppendOnly: "false"}
		maps.Copy(properties, o.Configuration)
		o.Configuration = properties
		p.table = expect.Must(delta.Create(t.Context(), p.bucket, p.Path, o))
		test(p)
	})
}

func (p *published) MayVend(context.Context, catalog.Identifier) (bool, error) { return p.vends, nil }

func (p *published) Load(context.Context, catalog.Identifier) (*catalog.Entry, error) {
	if p.entry == nil {
		return nil, nil
	}
	return &catalog.Entry{Metadata: p.entry}, nil
}

func (p *published) Create(ctx context.Context, t catalog.NewTable) (*catalog.Entry, error) {
	expect.Equal(p.TB, catalog.IsOwnLocation(t.Location), true)
	p.entry = fmt.Appendf(nil, `{"format-version":2,"location":%q,"schemas":[%s],"last-column-id":%d,"properties":%s,
		"partition-specs":[{"spec-id":0,"fields":[]}],"sort-orders":[{"order-id":0,"fields":[]}]}`,
		t.Location, t.Schema, t.LastColumnID, jsonText(t.Properties))
	return p.Load(ctx, t.Name)
}

func (p *published) Commit(_ context.Context, c catalog.Change) error {
	p.commits++
	if p.refusal != nil && strings.Contains(jsonText(c.Updates), catalog.DataPathProperty) {
		return p.refusal
	}
	p.edit(c.Updates...)
	return nil
}

func (p *published) edit(updates ...object) {
	p.entry = expect.Must(catalog.ApplyUpdates(p.entry, updates))
}

// publish returns the entry afterwards.
func (p *published) publish() (entry *remote) {
	Publish(p.Context(), Destination{
		Catalog: p,
		Lake:    p.bucket,
		Root:    "s3://lake",
		Open:    func(ctx context.Context, path string) (*delta.Table, error) { return delta.Open(ctx, p.bucket, path) },
		IsGone:  func(context.Context, string) bool { return true },
		Leads:   func() bool { return true },
	}, []*Publication{&p.Publication})

	p.must(p.Err)
	if p.entry != nil {
		p.must(json.Unmarshal(p.entry, &entry))
	}
	return entry
}

// wantSettled checks that the entry needs no commit, even if the table is read again.
func (p *published) wantSettled() {
	p.Helper()

	before := p.commits
	p.Changed = true
	p.publish()
	p.Changed = false
	expect.Equal(p.TB, p.commits, before, "commits")
}

func logged(name string, partition ...delta.PartitionValue) delta.Add {
	return delta.Add{
		Path:            name,
		Size:            100,
		Stats:           `{"numRecords":5}`,
		DataChange:      true,
		Tags:            lakeformat.PlainEncodings.Tags(),
		PartitionValues: delta.NewPartition(partition...),
		Written:         &delta.Written{Size: 100, Rows: 5},
	}
}

// change commits words such as +a and -a. It compacts if it both adds and removes files, and deletes if it only removes some.
func (p *published) change(words string) *published {
	p.commit(func(c *delta.Commit) {
		for word := range strings.FieldsSeq(words) {
			if f, exists := c.Base().File(word[1:]); exists {
				c.Remove(f)
			} else {
				c.Append(logged(word[1:]))
			}
		}

		if !strings.Contains(words, "+") {
			c.Info(delta.CommitInfo{Operation: "DELETE"})
		} else if strings.Contains(words, "-") {
			c.Rearrange()
		}
	})
	return p
}

func (p *published) setProperty(name, value string) {
	m := p.table.Cached().Metadata.Clone()
	m.Configuration[name] = value
	p.commit(func(c *delta.Commit) { c.SetMetadata(m) })
}

func (p *published) read(ctx context.Context, url string) ([]byte, error) {
	return p.bucket.Get(ctx, p.attempt().keyOf(url))
}

// filesOf reads a snapshot with the code that reads those of other writers.
func (p *published) filesOf(s *snapshot) []foreign.File {
	other := expect.Must(foreign.Parse(p.entry, false))
	other.SnapshotID = s.ID
	files := expect.Must(other.Files(p.Context(), p.read))
	slices.SortFunc(files, func(a, b foreign.File) int { return cmp.Compare(a.URL, b.URL) })
	return files
}

// history publishes, and returns the operation and the files of each of Sluice's snapshots. A bar precedes one without a parent.
func (p *published) history() string {
	var texts []string
	for _, s := range p.publish().Snapshots {
		text := s.Summary["operation"]
		if s.ParentID == 0 {
			text = "|" + text
		}
		if s.published() {
			for _, f := range p.filesOf(&s) {
				text += " " + filepath.Base(f.URL)
			}
		}
		texts = append(texts, text)
	}

	return strings.Join(texts, ", ")
}

func (p *published) manifestsOf(s *snapshot) []listedManifest {
	return expect.Must(p.attempt().readList(p.Context(), s.ManifestList))
}
