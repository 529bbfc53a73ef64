package gold

import (
	"context"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/silver/checks/filecheck"
)

// fileCheck looks for missing files of a gold table. The task keeps the result in memory, so it would never miss one itself.
type fileCheck struct {
	scan filecheck.Scan
	due  time.Time
}

// step checks some files of s, which may be nil, if that is due.
func (c *fileCheck) step(ctx context.Context, t *class.Task, connector string, s *delta.Snapshot) {
	if s == nil || time.Now().Before(c.due) {
		return
	}

	table := s.Table()
	every, files := filecheck.Pace(table.Bucket())
	c.due = time.Now().Add(every)
	missing, whole, err := c.scan.Step(ctx, s, files)
	switch {
	case err != nil:
		t.Log.Debug("cannot check the files of a table; trying again later", "table", table.Path(), "error", err)
	case missing != "":
		t.Notices.Raise(filecheck.GoldNotice(table, connector))
		c.due = time.Now().Add(min(every, time.Minute))
	case whole:
		t.Notices.Clear(notice.Key{Kind: filecheck.KindMissing, Table: table.Path()})
	}
}
