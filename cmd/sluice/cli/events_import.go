package cli

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"sluice.io/sluice/api/events"
	"sluice.io/sluice/worker/eventstore/eventtable"
)

// Limits of one request of an import.
const maxImportEvents, maxImportBytes = 5000, 4 << 20

func (a *app) eventsImport(client clientFunc) *cobra.Command {
	return &cobra.Command{
		Use:   "import STORE SOURCE",
		Short: "Import events from another store, keeping their IDs, versions and times",
		Args:  cobra.ExactArgs(2),
		Long: "SOURCE is the event table of another store, a file with one JSON event per line, or - for standard input.\n" +
			"Each event must contain event_id, event_type, aggregate_type, aggregate_id, event_version and created_at. It may also\n" +
			"contain event_data and metadata.\n" +
			"Events that are already in the store are skipped, so you can safely repeat the command.",
		Example: "  sluice events import crm /srv/old/events/crm\n  sluice events follow old --until-now -o json | sluice events import crm -",
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := client()
			if err != nil {
				return err
			}
			im := &importer{client: r, store: args[0], bar: a.progress("importing", countText)}
			if err = a.readEvents(cmd.Context(), args[1], im); err == nil {
				err = im.send(cmd.Context())
			}

			im.bar.done()
			switch {
			case err != nil && im.sent:
				return fmt.Errorf("%w. Events that were imported stay, and are skipped when you run the command again", err)
			case err != nil:
				return err
			case a.output == "json":
				return a.json(im.Imported)
			}

			_, err = fmt.Fprintf(a.Out, "%s events imported; %s had %s already\n", countText(im.Written), args[0], countText(im.Present))
			return err
		},
	}
}

// importer sends events to a store, many at a time.
type importer struct {
	events.Imported
	client *restClient
	store  string
	bar    *progress
	total  int64 // 0: not known
	batch  []json.RawMessage
	bytes  int
	sent   bool // a request may have had an effect
}

func (im *importer) add(ctx context.Context, event []byte) error {
	im.batch = append(im.batch, event)
	im.bytes += len(event)
	if len(im.batch) < maxImportEvents && im.bytes < maxImportBytes {
		return nil
	}
	return im.send(ctx)
}

func (im *importer) send(ctx context.Context) error {
	var out events.Imported
	path := "/sluice/v1" + connectorPath(im.store, "/events/import")
	status, err := im.client.do(ctx, "POST", path, append([]json.RawMessage{}, im.batch...), &out)
	im.sent = im.sent || status == 200 || status == 400 || status >= 500
	im.Written += out.Written
	im.Present += out.Present
	im.batch = nil
	im.bytes = 0
	im.bar.set(im.Written+im.Present, max(im.total, im.Written+im.Present))
	return err
}

// readEvents passes the events of a source to an importer.
func (a *app) readEvents(ctx context.Context, source string, im *importer) error {
	if source == "-" {
		return readEventLines(ctx, "the standard input", a.In, im)
	}
	if info, err := os.Stat(source); strings.Contains(source, "://") || (err == nil && info.IsDir()) {
		return readEventTable(ctx, source, im)
	}

	f, err := os.Open(source)
	if err != nil {
		return err
	}
	defer f.Close()

	return readEventLines(ctx, source, f, im)
}

func readEventLines(ctx context.Context, name string, from io.Reader, im *importer) error {
	in := bufio.NewReader(from)
	for line, last := 1, false; !last; line++ {
		text, err := in.ReadBytes('\n')
		last = errors.Is(err, io.EOF)
		if err != nil && !last {
			return fmt.Errorf("read %s: %w", name, err)
		}

		text = bytes.TrimSpace(bytes.TrimPrefix(text, []byte("\uFEFF")))
		if len(text) == 0 {
			continue
		}
		if _, err := events.DecodeImported(text); err != nil {
			return fmt.Errorf("line %d of %s is %w", line, name, err)
		}
		if err := im.add(ctx, text); err != nil {
			return err
		}
	}

	return nil
}

func readEventTable(ctx context.Context, source string, im *importer) error {
	t, err := openTable(ctx, source)
	if err != nil {
		return err
	}
	defer t.Bucket().Close()

	if !eventtable.Is(t.Cached()) {
		return fmt.Errorf("%s is not an event table: specify the events.path of an event store, such as LAKE/events/crm", source)
	}
	im.total, _ = t.Cached().NumRecords()

	for e, err := range eventtable.InOrder(ctx, t.Cached()) {
		if errors.Is(err, eventtable.ErrSealed) {
			return fmt.Errorf("%w: import what `sluice events follow OLD --until-now -o json` prints", err)
		}
		if err != nil {
			return err
		}

		text, err := e.Encode()
		if err == nil {
			err = im.add(ctx, text)
		}
		if err != nil {
			return err
		}
	}

	return nil
}
