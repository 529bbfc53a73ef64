package retention

import (
	"context"
	"fmt"
	"maps"
	"strconv"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/tableio"
)

// propConnector names the connector whose settings the table's version properties are. Only that connector removes them, so that
// properties which a user or another connector has set stay.
const propConnector = lakeformat.PropVersionsConnector

// wanted returns the properties that a table should have, given those that it has.
func (o *Options) wanted(current map[string]string) map[string]string {
	props := map[string]string{}
	maps.Copy(props, current)
	if !o.configured() && props[propConnector] != o.Connector {
		return props
	}
	if _, ours := props[delta.PropVersionsRetention]; ours {
		delete(props, delta.PropDeletedFileRetention)
		delete(props, delta.PropLogRetention)
	}

	delete(props, delta.PropVersionsRetention)
	delete(props, delta.PropVersionsMax)
	delete(props, propConnector)
	if o.configured() {
		props[propConnector] = o.Connector
	}
	if o.Versions.MaxGiven {
		props[delta.PropVersionsMax] = strconv.FormatInt(o.Versions.Max, 10)
	}

	if retention := o.Versions.Retention; retention > 0 {
		props[delta.PropVersionsRetention] = strconv.FormatInt(retention.Milliseconds(), 10)
		// The VACUUM of other engines knows only these two, and must respect the minimum as well.
		props[delta.PropDeletedFileRetention] = interval(max(retention, o.MinAge))
		props[delta.PropLogRetention] = props[delta.PropDeletedFileRetention]
	}

	return props
}

// interval formats a duration for a table property. It uses a single unit, which is all that delta-rs can parse.
func interval(d time.Duration) string {
	for _, unit := range []struct {
		name   string
		length time.Duration
	}{{"days", 24 * time.Hour}, {"hours", time.Hour}, {"minutes", time.Minute}, {"seconds", time.Second}} {
		if d%unit.length == 0 {
			return fmt.Sprintf("interval %d %s", d/unit.length, unit.name)
		}
	}
	return fmt.Sprintf("interval %d milliseconds", d.Milliseconds())
}

// storeSettings commits the connector's settings as properties of a table, unless it has them.
func (o *Options) storeSettings(ctx context.Context, t *delta.Table) error {
	if stored := t.Cached().Metadata.Configuration; maps.Equal(o.wanted(stored), stored) {
		return nil // the usual case, which must not cost a request
	}

	_, err := tableio.Update(ctx, t, func(s *delta.Snapshot, c *delta.Commit) (bool, error) {
		m := s.Metadata.Clone()
		m.Configuration = o.wanted(s.Metadata.Configuration)
		c.SetMetadata(m)
		c.Info(delta.CommitInfo{Operation: "SET TBLPROPERTIES", OperationParameters: map[string]string{"connector": o.Connector}})
		return !maps.Equal(m.Configuration, s.Metadata.Configuration), nil
	})
	return err
}
