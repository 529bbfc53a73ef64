package mysql

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"sluice.io/sluice/connectors/capture"
)

var _ capture.Delayed = (*database)(nil)

// Delay implements capture.Delayed. A user who may not ask finds none, and Check warns about that.
func (d *database) Delay(ctx context.Context) (capture.Delay, error) {
	delay, err := d.replicaDelay(ctx)
	if isError(err, errNeedsRight) {
		return capture.Delay{}, nil
	}
	return delay, err
}

// replicaDelay returns how far a read-only server is behind the slowest of its primaries. A server that accepts writes counts as a primary,
// since one that was promoted may keep its stopped replication.
func (d *database) replicaDelay(ctx context.Context) (delay capture.Delay, err error) {
	readOnly, err := d.ReadOnly(ctx)
	if err != nil {
		return delay, err
	}
	if !readOnly {
		return delay, nil
	}

	channels, err := d.replicaStatus(ctx)
	if err != nil {
		return delay, err
	}

	column := slices.IndexFunc(d.conn.columns, func(name string) bool { return strings.HasPrefix(name, "Seconds_Behind_") })
	for _, channel := range channels {
		if column < 0 || channel[column] == "" {
			return capture.Delay{IsUnknown: true}, nil
		}

		seconds, err := strconv.Atoi(channel[column])
		if err != nil {
			return delay, fmt.Errorf("read the replica's %s: %w", d.conn.columns[column], err)
		}
		delay.Lag = max(delay.Lag, time.Duration(seconds+1)*time.Second) // the server rounds down
	}

	return delay, nil
}

// replicaStatus returns a row for each server that this one replicates.
func (d *database) replicaStatus(ctx context.Context) ([][]string, error) {
	if d.mariaDB {
		return d.conn.texts(ctx, "SHOW ALL SLAVES STATUS")
	}

	rows, err := d.conn.texts(ctx, "SHOW REPLICA STATUS")
	if isError(err, errSyntax) { // before 8.0.22
		return d.conn.texts(ctx, "SHOW SLAVE STATUS")
	}
	return rows, err
}

// delay warns if the source cannot tell how far a replica is behind.
func (c *checker) delay(ctx context.Context) error {
	f := capture.Finding{Warning: true, SparesDebezium: true}
	switch delay, err := c.replicaDelay(ctx); {
	case isError(err, errNeedsRight):
		privilege := "REPLICATION CLIENT"
		if c.mariaDB {
			privilege = "SLAVE MONITOR"
		}
		f.Text = fmt.Sprintf("the server is read-only, and user %s may not ask how far it is behind its primary, so tables count as complete "+
			"even while it lags or has stopped replicating", c.account)
		f.Repair = fmt.Sprintf("GRANT %s ON *.* TO %s;", privilege, c.account)
	case delay.IsUnknown:
		f.Text = "the server is a replica that is not replicating, so its tables are behind: start its replication, or read the primary"
	default:
		return err
	}

	c.findings = append(c.findings, f)
	return nil
}
