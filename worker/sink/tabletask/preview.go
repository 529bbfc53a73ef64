package tabletask

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/middleware"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/packed"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/table/progress"
	"sluice.io/sluice/worker/sink/rebuild"
	"sluice.io/sluice/worker/sink/rebuild/storedrows"
	"sluice.io/sluice/worker/sink/sinktask"
	"sluice.io/sluice/worker/takeover"
)

// Limits of a preview: the bytes of changes in a merge and of its key index, and the reasons that it returns.
const previewBatch, previewIndex, previewReasons = 64 << 20, 256 << 20, 3

// previewRun builds a preview.
type previewRun struct {
	sinktask.PreviewOptions
	sinktask.Previewed
	merger      *silver.Merger
	past        *past
	merged      func(*connectors.Record) bool
	done, total int64
	isCopying   bool
}

// Preview builds a silver table from bronze as a rebuild would. It writes nothing outside of o.Into.
func Preview(ctx context.Context, o sinktask.PreviewOptions) (_ sinktask.Previewed, err error) {
	_, versions, err := silver.MergedVersions(o.Present)
	if err != nil {
		return sinktask.Previewed{}, err
	}
	o.Config = takeover.Inherit(o.Config.ForTopics(o.Topics...), o.Table, o.Present).At(o.Table)
	p := &previewRun{PreviewOptions: o, past: &past{lake: o.Lake, cfg: o.Config, decoder: decoderOf(ctx, o.Formats, o.Lake)}}
	if layout.SharesTopics(o.Config) {
		p.past.table = o.Table
	}

	var inputs []*delta.Snapshot
	for _, topic := range o.Topics {
		if !layout.Of(o.Config, topic).HasRawRecords() {
			continue
		}

		t, err := delta.Open(ctx, o.Lake, o.Config.BronzeTable(topic))
		if errors.Is(err, delta.ErrNotTable) {
			continue
		}
		if err != nil {
			return sinktask.Previewed{}, err
		}

		rows, _ := t.Cached().NumRecords()
		inputs = append(inputs, t.Cached())
		p.past.bronzePaths = append(p.past.bronzePaths, t.Path())
		p.total = p.total + rows
	}

	restore := rebuild.RestoreFrom(o.Present, o.Config, o.Topics, nil)
	if len(inputs) == 0 && !restore.UsesOwnRows() {
		return sinktask.Previewed{}, fmt.Errorf("there is no bronze table of %s to build it from", strings.Join(o.Topics, ", "))
	}

	p.merged = p.past.Merged(ctx, versions)
	p.merger, err = silver.Open(ctx, silver.Options{
		Bucket:      confined(o.Lake, o.Into+"/"),
		Path:        o.Into,
		Connector:   o.Config.Name,
		Config:      o.Config,
		DataDir:     o.DataDir,
		Past:        p.past,
		IndexMemory: func() int64 { return previewIndex },
		DeadLetters: p.reject,
		Previews:    o.Present,
	})
	if err != nil {
		return sinktask.Previewed{}, err
	}
	defer func() { err = errors.Join(err, p.merger.Close(ctx)) }()

	if restore.UsesOwnRows() {
		if err := p.copyOwnRows(ctx, restore); err != nil {
			return sinktask.Previewed{}, err
		}
	}

	for _, s := range inputs {
		if err := p.merge(ctx, s); err != nil {
			return sinktask.Previewed{}, err
		}
	}
	return p.Previewed, nil
}

// copyOwnRows merges the rows of the present table whose records bronze does not have.
func (p *previewRun) copyOwnRows(ctx context.Context, restore rebuild.Restore) error {
	if err := restore.Check(ctx); err != nil {
		return err
	}
	source, err := restore.OwnRows(ctx)
	if err != nil {
		return err
	}

	p.isCopying = true
	defer func() { p.isCopying = false }()

	reader := storedrows.NewReader(source, slog.New(slog.DiscardHandler))
	for p.merger.Progress(progress.CopyPositionKey) != storedrows.End {
		batches, err := reader.Next(ctx, p.merger.Progress, previewBatch)
		if err != nil {
			return err
		}
		if _, err := p.merger.Merge(ctx, batches); err != nil {
			return err
		}
	}

	return nil
}

// reject takes the dead letters of a merge. A copied row cannot become one, so a rebuild would be given up.
func (p *previewRun) reject(_ context.Context, letters []connectors.DeadLetter) error {
	if p.isCopying {
		return storedrows.Rejection(letters[0])
	}
	p.count(letters)
	return nil
}

func (p *previewRun) count(letters []connectors.DeadLetter) {
	for i := range letters {
		if l := &letters[i]; p.merged(l.Record) {
			p.Letters++
			if len(p.Reasons) < previewReasons && !slices.Contains(p.Reasons, l.Reason) {
				p.Reasons = append(p.Reasons, l.Reason)
			}
		}
	}
}

// merge merges the rows of a bronze table.
func (p *previewRun) merge(ctx context.Context, s *delta.Snapshot) error {
	bronzePath := s.Table().Path()
	dec, err := p.past.decoder(p.Config)
	if err != nil {
		return err
	}
	if err := p.merger.Follow(ctx, bronzePath, s.Metadata.ID, bronze.TopicNumbers(s), s.Version); err != nil {
		return err
	}

	rows, err := bronze.OpenBacklog(ctx, s.Table(), dec, bronze.BacklogOptions{
		After:   -1,
		Upto:    s.Version,
		Topics:  func(topic string) bool { return slices.Contains(p.Topics, topic) },
		Omitted: func(n int) { p.Letters += int64(n) },
	})
	if err != nil {
		return err
	}
	defer rows.Close()

	var batches []silver.Batch
	var packer packed.Packer
	for before, bytes := p.done, int64(0); ; {
		changes, refused, row, err := rows.Next()
		if errors.Is(err, io.EOF) {
			_, err := p.merger.Merge(ctx, append(batches, silver.Batch{ProgressKey: bronzePath, Version: s.Version}))
			return err
		}
		if err != nil {
			return err
		}

		p.count(refused)
		changes = slices.DeleteFunc(changes, func(c connectors.Change) bool { return !p.merged(c.Record) || p.past.elsewhere(c) })
		packer.Add(changes)
		bytes += packer.Bytes()
		batches = append(batches, batchesOf(rowsKey(bronzePath, s.Version), row, packer.Take())...)

		if bytes >= previewBatch {
			if _, err := p.merger.Merge(ctx, batches); err != nil {
				return err
			}
			batches, bytes = nil, 0
		}

		p.done = before + row
		if p.Progress != nil {
			p.Progress(p.done, p.total)
		}
	}
}

// confined returns a lake that ignores small writes outside of a folder. A Merger asks its questions about sweeps in the folder of the
// table that it stands in for, and those of a preview are not meant to be answered.
func confined(lake objstore.Bucket, folder string) objstore.Bucket {
	const ops = middleware.Put | middleware.PutIfAbsent | middleware.Delete
	return middleware.Wrap(lake, ops, func(_ context.Context, r middleware.Request, next func() error) error {
		if !strings.HasPrefix(r.Key, folder) {
			return nil
		}
		return next()
	})
}
