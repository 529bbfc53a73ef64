package retention

import (
	"fmt"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/vacuum"
	"sluice.io/sluice/internal/notice"
)

const (
	kindOldVersions     = "old-versions"
	kindVersionsExpired = "versions-expired"
)

// Old versions are worth a notice if they take wasteFactor times the space of the data plus wasteBytes, or if the log has longLog commits.
const (
	wasteFactor = 5
	wasteBytes  = 100 << 20
	longLog     = 100_000
)

// report raises or ends the notice that offers versions.max, and ends the notice of a nearly full disk once the user has chosen a limit.
func (o *Options) report(path string, s *delta.Snapshot, u vacuum.Usage) {
	if o.limitsCount() || (o.Versions.MaxGiven && o.Versions.Max == 0) {
		o.Notices.Clear(notice.Key{Kind: kindVersionsExpired, Table: path})
	}

	key := notice.Key{Kind: kindOldVersions, Table: path}
	_, chosen := s.Property(delta.PropVersionsMax)
	wasteful := (u.Commits >= measureCommits && u.OldBytes > wasteFactor*u.LiveBytes+wasteBytes) || u.Commits > longLog
	if chosen || !wasteful {
		o.Notices.Clear(key)
		return
	}

	o.Notices.Raise(notice.Notice{
		Key:      key,
		Standing: true,
		Repair:   o.setLimit() + "\n# To keep all versions and clear this notice, set versions.max=0 instead.",
		Text: fmt.Sprintf("The %d versions of %s take %d MiB in addition to its %d MiB of data. With versions.max=%d, the connector's tables "+
			"keep only that many versions for time travel, and at least those of the last 30 minutes.",
			u.Commits, path, u.OldBytes>>20, u.LiveBytes>>20, suggestedMax),
	})
}

func (o *Options) expiredNotice(path string) notice.Notice {
	return notice.Notice{
		Kind:    kindVersionsExpired,
		Table:   path,
		Reopens: true,
		Repair:  o.setLimit() + "\n# To keep more versions, enlarge the disk and dismiss this notice instead.",
		Text: fmt.Sprintf("The disk of the lake was nearly full, so Sluice deleted old versions of %s. No current row was deleted, but time "+
			"travel reaches only the latest %d versions, and those of the last 30 minutes.", path, suggestedMax),
	}
}

func (o *Options) setLimit() string {
	return notice.Command("sluice", "connector", "put", o.Connector, "--patch", fmt.Sprintf("%s=%d", config.VersionsMaxKey, suggestedMax))
}
