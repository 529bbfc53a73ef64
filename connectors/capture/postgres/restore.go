package postgres

import (
	"context"
	"fmt"
	"strings"
	"time"

	"sluice.io/sluice/connectors/capture"
)

// rereadLimit bounds checkRestore, so that a source can go on after a crash however much log the server has to decode for it.
const rereadLimit = 20 * time.Second

// lastSent is the last transaction that the server has sent before a position. It is stored in Position.Resume, after the lineage.
// If there has been none, xid is 0 and commit is the position at which the source began to read.
type lastSent struct {
	commit uint64
	xid    uint32
	micros int64
}

const (
	lastSentPrefix = " last "
	lastSentFormat = "%d xid %d time %d"
)

func lastSentBefore(p capture.Position) (last lastSent) {
	_, text, _ := strings.Cut(p.Resume, lastSentPrefix)
	if _, err := fmt.Sscanf(text, lastSentFormat, &last.commit, &last.xid, &last.micros); err != nil {
		return lastSent{commit: p.Commit}
	}
	return last
}

func (s lastSent) addTo(p capture.Position) capture.Position {
	if s.commit < p.Commit {
		p.Resume += lastSentPrefix + fmt.Sprintf(lastSentFormat, s.commit, s.xid, s.micros)
	}
	return p
}

// checkRestore returns a GapError if the log before a position is not the one that was read. A server that is put back from a copy
// of its files keeps its lineage, and only its slot is behind, as it also is after a crash. So the log is read again from the last
// transaction that was sent: that must be there, and no other up to the position. Nothing is confirmed meanwhile.
// If that takes longer than limit, the rest of the log is trusted.
func (d *database) checkRestore(ctx context.Context, from capture.Position, limit time.Duration) error {
	last := lastSentBefore(from)
	if last.commit >= from.Commit {
		return nil
	}
	if s, err := d.loadSlot(ctx); s == nil || s.Confirmed >= from.Commit {
		return err
	}

	l, err := d.openAt(ctx, from, last.commit, nil)
	if err != nil {
		return err
	}
	defer l.Close()

	s, err := d.checkSlot(ctx, from) // a former owner may have moved it until now
	if err != nil {
		return err
	}

	missing := last.xid != 0 && s.Confirmed <= last.commit
	deadline := time.Now().Add(limit)
	for l.Expect(from.Commit); l.position < from.Commit; {
		if !time.Now().Before(deadline) {
			return nil
		}

		found, err := l.skim(ctx)
		switch {
		case err != nil:
			return fmt.Errorf("reading slot %s of PostgreSQL at %s: %w", d.options.Slot, address(d.options), err)
		case found == last:
			missing = false
		case found.xid != 0 && found.commit < from.Commit:
			return gap(from, "the server's WAL contains a transaction at %s that was not there before, possibly because of a restore",
				formatLSN(found.commit))
		}
	}

	if missing {
		return gap(from, "the server's WAL no longer contains transaction %d, which it sent at %s, possibly because of a restore",
			last.xid, formatLSN(last.commit))
	}
	return nil
}

// skim reads one message for its position, without decoding rows. It returns the transaction that the message begins, if any.
func (l *log) skim(ctx context.Context) (begun lastSent, err error) {
	data, err := l.receive(ctx)
	switch {
	case len(data) > 25 && data[0] == 'w' && (data[25] == 'B' || data[25] == 'C'):
		_, err = l.decode(ctx, 0, data[25:])
		if l.open {
			begun, l.position = lastSent{l.commit, l.xid, l.micros}, l.commit
		}
	case len(data) >= 18 && data[0] == 'k':
		l.keepalive(data)
	}

	return begun, err
}
