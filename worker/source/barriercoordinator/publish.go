package barriercoordinator

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"sluice.io/sluice/internal/lake/consistent"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/internal/text/redact"
	"sluice.io/sluice/worker/barrier"
)

// errOutdated means that another barrier coordinator has written a state from later in the log than this one's mark.
var errOutdated = errors.New("another node has written a newer state")

func (c *Coordinator) store(ctx context.Context) (consistent.Store, error) {
	lake, err := c.Lake(ctx)
	return consistent.Store{Lake: lake, Connector: c.Sink.Name}, err
}

// publish writes the state of the current mark, unless the newest state is the same.
func (c *Coordinator) publish(ctx context.Context) {
	mark := c.tally.mark
	// The session is checked after the tables have answered. Had the next one sent a record that they have merged, the number would differ.
	if !mark.Whole || c.Source.Session() != mark.Session || ctx.Err() != nil {
		return
	}
	state, missing := c.tally.state()
	writing, cancel := context.WithTimeout(ctx, lakeTimeout)
	defer cancel()

	if err := c.write(writing, state, missing); err != nil {
		c.noteFailure(ctx, err)
		return
	}
	c.failure = ""
	c.noteMissing(missing)
	c.mu.Lock()
	defer c.mu.Unlock()

	c.confirmed = time.Now()
	c.age = mark.Time
}

func (c *Coordinator) noteFailure(ctx context.Context, err error) {
	c.newest = nil
	if errors.Is(err, consistent.ErrSuperseded) {
		c.contested = true
		c.tally = tally{tableOf: c.tally.tableOf}
	}
	if c.failure == "" && ctx.Err() == nil {
		c.failure = redact.Text(err)
		c.Log.Warn("cannot write the state of a sink; queries read the previous one", "sink", c.Sink.Name, "error", err)
	}
}

func (c *Coordinator) write(ctx context.Context, state consistent.State, missing map[string]barrier.Omission) error {
	s, err := c.store(ctx)
	if err != nil {
		return err
	}
	if err := c.readNewest(ctx, s); err != nil {
		return err
	}

	// A lower log id is expected at the start if the sink has been given another source.
	older := state.Position.Before(c.newest.Position)
	if older && c.contested {
		return errOutdated
	}
	if older && state.Position.Log == c.newest.Position.Log {
		return fmt.Errorf("state %d is from later in the database's log than the source has read. If the lake or the database was restored "+
			"from a backup, delete the directory %s in the lake", c.newest.Number, s.Directory())
	}

	reasons := map[string]string{}
	var lasting []string
	for path, why := range missing {
		reasons[path] = why.Reason
		if why.Lasting {
			lasting = append(lasting, path)
		}
	}

	if maps.Equal(state.Tables, c.newest.Tables) && maps.Equal(reasons, c.newest.Missing) {
		return nil
	}
	next := c.newest.Next(state, reasons, lasting...)
	if err := s.Write(ctx, next); err != nil {
		return err
	}

	for path, version := range state.Tables {
		if version != c.newest.Tables[path] {
			c.published = append(c.published, path)
		}
	}

	c.newest = next
	c.contested = false
	c.mu.Lock()
	defer c.mu.Unlock()
	c.written = time.Now()
	return nil
}

func (c *Coordinator) readNewest(ctx context.Context, s consistent.Store) (err error) {
	if c.newest != nil {
		return nil
	}
	c.newest, err = s.Newest(ctx)
	if errors.Is(err, consistent.ErrNone) {
		c.newest = &consistent.Object{Connector: c.Sink.Name}
		return nil
	}
	return err
}

// expire deletes old states until ctx ends. It sends no requests once only the newest can be left.
func (c *Coordinator) expire(ctx context.Context) error {
	var expired time.Time
	for delay.Sleep(ctx, expireEvery) {
		c.mu.Lock()
		written := c.written
		c.mu.Unlock()
		if expired.Sub(written) > consistent.Keep+expireEvery {
			continue
		}

		s, err := c.store(ctx)
		now := time.Now()
		if err == nil {
			err = s.Expire(ctx, now)
		}

		if err == nil {
			expired = now
		} else if ctx.Err() == nil {
			c.Log.Warn("cannot delete the old states of a sink; retrying later", "sink", c.Sink.Name, "error", err)
		}
	}

	return nil
}

// Remove deletes all states of the sink, so that readers take the newest versions. Run must not be writing any.
func (c *Coordinator) Remove(ctx context.Context) error {
	s, err := c.store(ctx)
	if err != nil {
		return err
	}
	return s.Remove(ctx)
}

// retire ends the states of a source that has finished. Its tables get no more changes, so their newest versions belong together.
func (c *Coordinator) retire(ctx context.Context) {
	for err := c.Remove(ctx); err != nil; err = c.Remove(ctx) {
		if !delay.Sleep(ctx, answerWithin) {
			return
		}
	}
	barrier.ClearNotices(c.Notices)
}
