package publisher

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/internal/lake/iceberg/catalog"
	"sluice.io/sluice/internal/lake/iceberg/export"
	"sluice.io/sluice/internal/notice"
)

// This file turns the problems of publishing into notices, which tell the operator what is wrong and how to repair it. A *destination* is a
// catalog together with the lake whose tables go there.

const (
	incompleteKind   = "catalog-incomplete"
	shortHistoryKind = "catalog-history-short"
	overwrittenKind  = "catalog-overwritten"
	disturbedKind    = "catalog-disturbed"
	credentialsKind  = "catalog-credentials"
	// maxListedBytes limits the entries in a repair, since a notice would cut off longer code.
	maxListedBytes = 3400
)

// unpublishedKey is that of the notice about tables that are not up to date in an Iceberg catalog.
var unpublishedKey = notice.Key{Kind: incompleteKind, Subject: "iceberg"}

// Status says how the publications of a node are going. Nodes send it to the leader, which alone raises and clears notices.
type Status struct {
	// Served has the names of the catalogs that it covers, and Complete reports whether all of their tables have been tried.
	Served   []string `json:"served,omitempty"`
	Complete bool     `json:"complete,omitempty"`
	// Failing has a probe for each destination in which a table cannot be published.
	Failing []probe `json:"failing,omitempty"`
	// Problems says, for each connector, why its tables cannot be published.
	Problems map[string]Trouble `json:"problems,omitempty"`
	// Histories says, for each connector, how far back a stream can begin if that is less than it should be.
	Histories map[string]string `json:"histories,omitempty"`
	// Unvended says, for each connector, why the credentials that its catalog vends do not cover its tables.
	Unvended map[string]string `json:"unvended,omitempty"`
	// Checking reports whether Unvended may still grow.
	Checking bool     `json:"checking,omitempty"`
	Remarks  []remark `json:"remarks,omitempty"`
	// Findings are for sluice doctor.
	Findings []string `json:"findings,omitempty"`
}

// Trouble is the content of a notice.
type Trouble struct {
	Text   string `json:"text"`
	Repair string `json:"repair,omitempty"`
}

func (t Trouble) notice() notice.Notice {
	return notice.Notice{Key: unpublishedKey, Standing: true, Text: t.Text, Repair: t.Repair}.Shortened()
}

// Post raises and clears the notices of a connector. They are Standing, so raising one again with the same text changes nothing.
func (s Status) Post(connector string, reporter notice.Reporter) {
	if trouble, ok := s.Problems[connector]; ok {
		reporter.Raise(trouble.notice())
	} else if s.Complete {
		reporter.Clear(unpublishedKey)
	}

	short := notice.Key{Kind: shortHistoryKind}
	if text, ok := s.Histories[connector]; ok {
		reporter.Raise(notice.Notice{Key: short, Standing: true, Information: true, Text: text})
	} else if s.Complete {
		reporter.Clear(short)
	}

	credentials := notice.Key{Kind: credentialsKind}
	if text, ok := s.Unvended[connector]; ok {
		reporter.Raise(notice.Notice{Key: credentials, Standing: true, Text: text, Repair: "sluice doctor"}.Shortened())
	} else if s.Complete && !s.Checking {
		reporter.Clear(credentials)
	}

	s.postRemarks(connector, reporter)
}

// describeUnvended returns a text for each connector. It omits the catalog's answer, which may differ each time.
func describeUnvended(problems []Problem) map[string]string {
	slices.SortFunc(problems, func(a, b Problem) int { return cmp.Compare(b.Path, a.Path) }) // Silver comes before bronze.
	texts := map[string]string{}
	for _, p := range problems {
		reason, advice := "The catalog refuses the property "+catalog.DataPathProperty, catalog.VendingAdvice
		if errors.Is(p.Err, catalog.ErrNotVended) {
			reason = "Object storage denies access"
		}
		if p.copiesAt != "" {
			advice = "Allow the catalog's role to read " + p.copiesAt
		}

		text := fmt.Sprintf("This connector's tables, such as %s, are published, but the credentials that the Iceberg catalog vends do not "+
			"cover their files. %s. %s. Then dismiss this notice.", p.Target.Name, reason, advice)
		texts[p.Target.Connector] = cmp.Or(texts[p.Target.Connector], text)
	}

	return texts
}

var limitAdvice = map[export.Limit]string{
	export.ByVersions:  "Raise versions.max to keep more.",
	export.ByRetention: "Raise versions.retention.ms to keep more.",
	export.BySnapshots: "Raise catalog.interval to keep more, since an entry has at most 3,000 snapshots.",
}

// describeHistories returns a text about the shortest history of each connector. Times are rounded, so that the text rarely changes.
func describeHistories(histories []shortHistory) map[string]string {
	for i := range histories {
		h := &histories[i]
		switch {
		case h.Kept >= time.Hour:
			h.Kept = h.Kept.Truncate(time.Hour)
		case h.Kept >= 10*time.Minute:
			h.Kept = h.Kept.Truncate(10 * time.Minute)
		}
	}

	slices.SortFunc(histories, func(a, b shortHistory) int { return cmp.Or(cmp.Compare(a.Kept, b.Kept), cmp.Compare(a.path, b.path)) })

	// Streams usually read silver, so a text about that replaces one about bronze.
	texts, ofSilver := map[string]string{}, map[string]string{}
	for _, h := range histories {
		text := fmt.Sprintf("A stream that reads %s from the Iceberg catalog can begin or resume only about %s back, instead of %s, "+
			"because older snapshots are removed. %s", h.path, inWords(h.Kept), inWords(h.Wanted), limitAdvice[h.Limit])
		texts[h.connector] = cmp.Or(texts[h.connector], text)
		if h.isSilver {
			ofSilver[h.connector] = cmp.Or(ofSilver[h.connector], text)
		}
	}

	maps.Copy(texts, ofSilver)
	return texts
}

func inWords(d time.Duration) string {
	if d >= 2*time.Hour {
		return fmt.Sprintf("%d hours", d/time.Hour)
	}
	return fmt.Sprintf("%d minutes", d/time.Minute)
}

// Overwritten returns the notice that another engine's change to the entry of a table was undone.
func Overwritten(path string, name catalog.Identifier) notice.Notice {
	return notice.Notice{
		Kind:    overwrittenKind,
		Table:   path,
		Reopens: true,
		Text: fmt.Sprintf("Another engine has changed the files or columns of %s in the Iceberg catalog, and Sluice has undone that. The "+
			"Delta table is not affected.", name),
		Repair: "# Turn off compaction and other maintenance for this table, since Sluice does that itself.\n" +
			"# Change columns in the source or in the connector.",
	}
}

// vanished returns the notice that a table's entry was missing, and has been created again.
func vanished(path string, name catalog.Identifier) notice.Notice {
	return notice.Notice{
		Kind:    disturbedKind,
		Table:   path,
		Subject: "vanished",
		Reopens: true,
		Text: fmt.Sprintf("The Iceberg catalog no longer had %s, so Sluice has created it again, without its grants. If the earlier entry was "+
			"renamed, it is not being updated.", name),
		Repair: "# Move the readers of a renamed entry to the new one, and drop it without purging.\n" +
			"# To publish under another name, use the sink's catalog.tables. Then dismiss this notice.",
	}
}

// TagsRemoved returns the notice that some tags or branches of a table's entry have gone with their snapshots.
func TagsRemoved(path string, name catalog.Identifier, tags []string) notice.Notice {
	return notice.Notice{
		Kind:    overwrittenKind,
		Table:   path,
		Subject: "tags",
		Reopens: true,
		Text: fmt.Sprintf("Sluice has removed old snapshots of %s from the Iceberg catalog, and with them these tags or branches: %.500s. A tag "+
			"cannot keep a snapshot, because its files belong to the Delta table.", name, strings.Join(slices.Sorted(slices.Values(tags)), ", ")),
		Repair: "# To keep a version, copy it into a table of your own with CREATE TABLE … AS SELECT.",
	}
}

// statusOf describes the problems of some catalogs.
func statusOf(problems []Problem, served Catalogs, reword func(sink, text string) string) Status {
	slices.SortFunc(problems, func(a, b Problem) int { return cmp.Compare(a.Path, b.Path) })
	s := Status{Served: slices.Sorted(maps.Keys(served)), Problems: map[string]Trouble{}, Findings: findingsOf(problems)}

	byConnector := map[string][]Problem{}
	for _, p := range problems {
		if p.Path != "" {
			byConnector[p.Target.Connector] = append(byConnector[p.Target.Connector], p)
		}
	}

	for connector, failed := range byConnector {
		trouble := troubleOf(failed, problems)
		if failed[0].Target.OfSink {
			trouble.Text = reword(connector, trouble.Text)
		}
		s.Problems[connector] = trouble
	}

	probed := map[Destination]bool{}
	for _, name := range s.Served {
		i := slices.IndexFunc(problems, func(p Problem) bool { return p.Target.Destination == served[name] })
		if i < 0 {
			continue
		}

		table := problems[i].Target.Name
		if problems[i].Path == "" { // The catalog or the lake could not be opened, so no table is known.
			table = catalog.Identifier{Namespace: []string{"silver"}, Name: "probe"}
			s.Problems[name] = Trouble{
				Text: fmt.Sprintf("This connector's tables cannot be published in its Iceberg catalog, but merges continue. %s.",
					reword(name, problems[i].Err.Error())),
				Repair: "sluice doctor",
			}
		}

		if !probed[served[name]] {
			probed[served[name]] = true
			s.Failing = append(s.Failing, probe{Catalog: name, Table: table})
		}
	}

	return s
}

// troubleOf describes the failed tables of one connector. Its repair covers those of all connectors.
func troubleOf(failed, all []Problem) Trouble {
	first := failed[0]
	err, repair := first.Err, "sluice doctor"
	if errors.Is(err, catalog.ErrCopy) || errors.Is(err, catalog.ErrUnreadable) {
		err = fmt.Errorf("%w. The PyIceberg code below does that for all such entries, after catalog = load_catalog(…)", err)
		repair = takeoverCode(first.Target.Destination, all)
	} else if errors.Is(err, catalog.ErrTaken) {
		err = fmt.Errorf("%w. Rename or drop that entry, or choose other names with the nodes' catalog.prefix or the sink's catalog.tables", err)
		repair = ""
	} else if catalog.AffectsAll(err) { // The error may name a table of another connector.
		err = fmt.Errorf("%w. That was the last failed request, and its cause affects all tables in the catalog", err)
	}

	text := fmt.Sprintf("%d of this connector's tables are missing or out of date in the Iceberg catalog, such as %s. Merges continue, "+
		"and Sluice keeps trying after this error: %v.", len(failed), first.Path, err)
	return Trouble{Text: text, Repair: repair}
}

// takeoverCode returns Python that hands over all entries of a catalog that belong to an earlier address of the lake.
//
// An entry records the URL of its Delta table, so that a copy of a lake does not overwrite the entries of the original. Only the operator
// knows whether the lake has moved or was copied.
func takeoverCode(d Destination, problems []Problem) string {
	var copies, lost, lines []string
	var root string
	var size, omitted int
	for _, problem := range problems {
		isCopy := errors.Is(problem.Err, catalog.ErrCopy)
		if problem.Target.Destination != d || (!isCopy && !errors.Is(problem.Err, catalog.ErrUnreadable)) {
			continue
		}
		root = problem.Root
		list, item := &lost, fmt.Sprintf("%q", problem.Target.Name)
		if isCopy {
			list, item = &copies, fmt.Sprintf("(%q, %q)", problem.Target.Name, problem.Path)
		}

		size += len(item) + len(", ")
		if size > maxListedBytes {
			omitted++
			continue
		}
		*list = append(*list, item)
	}

	if len(copies) > 0 {
		lines = append(lines, fmt.Sprintf("for name, path in [%s]: "+
			"catalog.load_table(name).transaction().set_properties({%q: %q + path}).commit_transaction()",
			strings.Join(copies, ", "), catalog.LocationProperty, root+"/"))
	}
	if len(lost) > 0 {
		lines = append(lines, fmt.Sprintf("for name in [%s]: catalog.drop_table(name)  # only if their metadata is lost; note their grants first",
			strings.Join(lost, ", ")))
	}
	if omitted > 0 {
		lines = append(lines, fmt.Sprintf("# This notice then lists the remaining %d entries.", omitted))
	}
	return strings.Join(lines, "\n")
}

// findingsOf reports the tables that have problems of their own, which must be sorted. The check of each catalog reports the others.
func findingsOf(problems []Problem) []string {
	problems = slices.DeleteFunc(slices.Clone(problems), func(p Problem) bool { return p.Path == "" || catalog.AffectsAll(p.Err) })
	if len(problems) == 0 {
		return nil
	}

	first := problems[0]
	text := fmt.Sprintf("%d tables cannot be published, such as %s: %v", len(problems), first.Path, first.Err)
	if takeoverCode(first.Target.Destination, problems[:1]) != "" {
		text += ". The notice " + incompleteKind + " has code that does this for all such entries"
	}
	return []string{text}
}
