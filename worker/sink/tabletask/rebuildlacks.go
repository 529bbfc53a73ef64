package tabletask

import (
	"fmt"
	"sync"

	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/deadletter"
)

// missingRecords raises the notice that a rebuild has left records out. The dead letters have most of them already, so storing them
// raises nothing. It is safe for concurrent use.
type missingRecords struct {
	reporter  notice.Reporter
	connector string
	topics    []string // of the task
	tables    sync.Map // paths of the tables that are being rebuilt
}

func LacksKey(table string) notice.Key {
	return notice.Key{Kind: deadletter.KindOpen, Table: table, Subject: "rebuild"}
}

// watch says whether a table is being rebuilt.
func (l *missingRecords) watch(table string, rebuilding bool) {
	if rebuilding {
		l.tables.Store(table, true)
	} else {
		l.tables.Delete(table)
	}
}

// forget ends the notice of a table's last rebuild, because the next one begins.
func (l *missingRecords) forget(table string) { notice.Or(l.reporter).Clear(LacksKey(table)) }

// countForAll counts records that no table gets.
func (l *missingRecords) countForAll(records int) { l.countFor("", records) }

// countFor counts records that a table does not get, or that none gets if table is empty.
func (l *missingRecords) countFor(table string, records int) {
	for key := range l.tables.Range {
		of := key.(string)
		if records == 0 || (table != "" && table != of) {
			continue
		}

		l.reporter.Raise(notice.Notice{
			Key:     LacksKey(of),
			Count:   int64(records),
			Reopens: true,
			Text: fmt.Sprintf("The rebuild of %s found records that are still dead letters, so their changes are missing from the table. Check "+
				"the reasons, correct the configuration and retry the records, or dismiss them if they are not needed.", of),
			Repair: deadletter.Repair(l.connector, l.topics),
		})
	}
}
