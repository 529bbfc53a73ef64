package publisher

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/internal/lake/iceberg/export"
	"sluice.io/sluice/internal/lakeformat/sinkcatalog"
	"sluice.io/sluice/internal/notice"
)

// These are the subjects of remarks.
const (
	firstCopySubject = "first copy"
	storageSubject   = "storage"
	versionSubject   = "format version"
	expirySubject    = "expiry"
)

// remark is information about the entries of a connector's tables. Only a refused expiry lowers health.
type remark struct {
	Connector string `json:"connector"`
	Subject   string `json:"subject"`
	Text      string `json:"text"`
}

func (s Status) postRemarks(connector string, reporter notice.Reporter) {
	for _, subject := range []string{firstCopySubject, storageSubject, versionSubject, expirySubject} {
		key := notice.Key{Kind: incompleteKind, Subject: subject}
		if i := slices.IndexFunc(s.Remarks, func(r remark) bool { return r.Connector == connector && r.Subject == subject }); i >= 0 {
			reporter.Raise(notice.Notice{Key: key, Standing: true, Information: subject != expirySubject, Text: s.Remarks[i].Text}.Shortened())
		} else if s.Complete {
			reporter.Clear(key)
		}
	}
}

// remarksOn describes the first copies that are running, refused expiries, and the entries for which a setting has come too late.
func remarksOn(tables map[string]*table) (remarks []remark) {
	copying, inLake, older := map[string][]*table{}, map[string][]*table{}, map[string][]*table{}
	unexpired := map[string][]*table{}
	for _, t := range tables {
		if t.ExpiryErr != nil {
			unexpired[t.target.Connector] = append(unexpired[t.target.Connector], t)
		}

		switch connector := t.target.Connector; {
		case t.isCopying() && t.copying.IsFirst():
			copying[connector] = append(copying[connector], t)
		case t.target.Entries.Copies() && t.InLake && !t.target.Bronze:
			inLake[connector] = append(inLake[connector], t)
		case t.EntryVersion == 2 && t.target.Entries.FormatVersion == 3:
			older[connector] = append(older[connector], t)
		}
	}

	for connector, tables := range copying {
		remarks = append(remarks, remark{connector, firstCopySubject, describeFirstCopies(tables)})
	}

	for connector, tables := range inLake {
		text := fmt.Sprintf("catalog.storage=catalog applies only to new entries, so %d of this connector's entries still list the lake's "+
			"files, such as %s. To get copies, choose other names with the nodes' catalog.prefix or the sink's catalog.tables. Do not drop the "+
			"old entries with purge, which can delete the lake's files.", len(tables), slices.MinFunc(tables, byPath).Name)
		remarks = append(remarks, remark{connector, storageSubject, text})
	}

	for connector, tables := range older {
		text := fmt.Sprintf("catalog.format.version=3 applies only to new entries, so %d of this connector's entries still have version 2, "+
			"such as %s. To upgrade one, set its property format-version to 3 with an engine.", len(tables), slices.MinFunc(tables, byPath).Name)
		remarks = append(remarks, remark{connector, versionSubject, text})
	}

	for connector, tables := range unexpired {
		text := fmt.Sprintf("The Iceberg catalog refuses to remove old snapshots of %d of this connector's tables, such as %s. New rows still "+
			"arrive, but erasures are incomplete, and a table stops when its metadata reaches 16 MiB. Allow Sluice to remove snapshots. If the "+
			"platform expires them itself, dismiss this notice.", len(tables), slices.MinFunc(tables, byPath).Name)
		remarks = append(remarks, remark{connector, expirySubject, text})
	}

	return remarks
}

func byPath(a, b *table) int { return cmp.Compare(a.Path, b.Path) }

// describeFirstCopies gives the progress in whole percent, since each new text is an entry in the Raft log.
func describeFirstCopies(tables []*table) string {
	var sum export.Progress
	for _, t := range tables {
		p := t.copying.Progress()
		sum.Bytes += p.Bytes
		sum.TotalBytes += p.TotalBytes
		sum.TotalFiles += p.TotalFiles
	}

	return fmt.Sprintf("Sluice is copying %d of this connector's tables to the catalog's storage, such as %s, and has done %d%% of %d files "+
		"with %.1f MB. Each table is published when its copy is complete.", len(tables), slices.MinFunc(tables, byPath).Path,
		100*sum.Bytes/max(sum.TotalBytes, 1), sum.TotalFiles, float64(sum.TotalBytes)/1e6)
}

// recopied returns the notice that a platform's maintenance of some copies was wasted. It needs attention if that has happened before.
func recopied(t *table) notice.Notice {
	text := fmt.Sprintf("The platform keeps compacting %s, and Sluice must list its own files again at the table's next change.", t.Name)
	if t.Recopied > 0 {
		text = fmt.Sprintf("The platform has removed files of %s, so Sluice has copied %.1f MB again.", t.Name, float64(t.Recopied)/1e6)
	}

	n := notice.Notice{
		Kind:    overwrittenKind,
		Table:   t.Path,
		Subject: "copies",
		Reopens: true,
		Text:    text + " Turn off the platform's compaction for this table, since each round can leave a whole copy that you pay for.",
		Repair:  t.compactionCommand(),
	}
	if t.hasUndoneMaintenance {
		n.Kind = disturbedKind
		n.Repair = notice.Advise(n.Repair, "Once compaction is off, dismiss this notice.")
	}
	return n
}

// compactionCommand returns the command that turns off the compaction of an entry in S3 Tables, or "" for other catalogs.
func (t *table) compactionCommand() string {
	arn := sinkcatalog.TableBucketOf(t.target.Destination.Catalog.URL)
	if arn == "" {
		return ""
	}

	return notice.Command("aws", "s3tables", "put-table-maintenance-configuration", "--region", sinkcatalog.RegionOfTableBucket(arn),
		"--table-bucket-arn", arn, "--namespace", strings.Join(t.Name.Namespace, "."), "--name", t.Name.Name, "--type", "icebergCompaction",
		"--value", "status=disabled")
}
