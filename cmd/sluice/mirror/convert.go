package mirror

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"sluice.io/sluice/cmd/sluice/node"
	"sluice.io/sluice/cmd/sluice/node/nodeclient"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/demo/devbroker"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker"
	"sluice.io/sluice/worker/source/convert"
)

// backlogInterval is how often a conversion checks whether the sinks have read the broker's records.
const backlogInterval = 500 * time.Millisecond

// convert makes the sources direct in a folder whose embedded broker has their records and progress. If ctx ends before that is done, it
// returns ctx's error, and the next start continues.
func (m *Mirror) convert(ctx context.Context, declared []declaration) error {
	broker := m.newBroker()
	defer broker.Close()

	b, err := broker.Start()
	if _, corrupt := errors.AsType[*devbroker.CorruptError](err); corrupt {
		return fmt.Errorf("%w. Delete %s to make the mirror copy the database again", err, broker.Options.Dir)
	}
	if err != nil {
		return explainPort(err)
	}
	m.Settings.Kafka["bootstrap.servers"] = b.Addr()
	defer delete(m.Settings.Kafka, "bootstrap.servers")

	m.say("Converting %s, which was created by an earlier release. From now on the mirror needs no broker.", m.Data)

	n, saved, err := m.startNode(ctx, declared, nil)
	if err != nil {
		return err
	}
	defer saved.close()

	backlogRead := m.folder.Converting // then the sinks would only fail on tables that are converted already
	n.Withhold(func(id cluster.TaskID) bool { return backlogRead || worker.IsSourceTask(id) })
	var conversion *convert.Conversion
	release := func() {}
	defer func() { release() }()

	ready := false
	err = m.serve(ctx, n, declared, saved, func(ctx context.Context) error {
		c, done, err := n.Conversion(ctx)
		if err != nil {
			return err
		}

		conversion, release = c, done
		if !backlogRead {
			err = m.awaitBacklog(ctx, n, c)
		}
		ready = err == nil
		return err
	})
	if err == nil && ready {
		err = m.finishConversion(ctx, conversion, broker)
	}

	if err == nil && ready {
		return nil
	}

	m.farewell(n.Connectors())
	if err == nil {
		return context.Canceled
	}
	return fmt.Errorf("convert %s (the next start continues): %w", m.Data, err)
}

// awaitBacklog waits until the sinks have stored all records that the sources have left in the broker.
func (m *Mirror) awaitBacklog(ctx context.Context, n *node.Node, c *convert.Conversion) error {
	ticker := time.NewTicker(backlogInterval)
	defer ticker.Stop()

	printed := time.Now()
	for {
		backlog, err := c.Backlog(ctx)
		if err != nil || backlog == nil {
			return err
		}

		if time.Since(printed) >= m.Every {
			printed = time.Now()
			m.say("The sources are waiting until sink %s has stored %d more records of topic %s, and the database retains its log in the "+
				"meantime. If the sink is not running, resume, fix or delete it: %s", backlog.Sink, backlog.Records, backlog.Topic,
				notice.Command(m.Program, "connector", "status", backlog.Sink, "--url", n.URL()))
		}

		select {
		case <-ticker.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// finishConversion does the steps that cannot be undone. The first keeps earlier releases from writing to the broker again.
func (m *Mirror) finishConversion(ctx context.Context, c *convert.Conversion, broker *devbroker.OnDemand) error {
	m.folder.Version = directFolder
	m.folder.Converting = true
	if err := m.writeFolder(); err != nil {
		return err
	}
	brokerNeeded, err := c.Finish(ctx)
	if err != nil {
		return err
	}

	broker.Close()
	trash := broker.Options.Dir + ".converted" // a directory that is deleted in part would not open
	if err := os.RemoveAll(trash); err != nil {
		return err
	}

	if !brokerNeeded {
		if err := os.Rename(broker.Options.Dir, trash); err != nil {
			return err
		}
		if err := os.RemoveAll(trash); err != nil {
			return err
		}
	}

	m.converted = true
	return nil
}

// endConversion does the last step of a conversion in the node with the direct sources, before that accepts changes. The node would take
// their topics for recreated ones, and stop the sinks.
func (m *Mirror) endConversion(ctx context.Context, n *node.Node) error {
	if !m.converted {
		return nil
	}
	if err := nodeclient.AwaitReady(ctx, n); err != nil {
		return err
	}
	if err := n.ForgetTopics(ctx); err != nil {
		return fmt.Errorf("convert %s (the next start continues): %w", m.Data, err)
	}

	m.folder.Converting = false
	return m.writeFolder()
}
