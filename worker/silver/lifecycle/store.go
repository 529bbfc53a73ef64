package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
)

// The state is stored as objects in the directory of a table, so it goes with the table. Package admin writes the one that names the
// directory of the replacement. Of the others, only the existence matters.
const (
	requestContent = "{}\n"
	// repeatContent is that of a request which only makes a correction start over.
	repeatContent  = `{"repeats":true}` + "\n"
	fillingContent = `{"version":1}` + "\n"
)

func objectKey(path, name string) string { return strings.Trim(path, "/") + "/" + name }

// Read returns the stored state of a table. It never writes, and sends one request unless the table is being rebuilt. A rebuild lasts
// until its task has cleaned up, so the table may already use the files in Dir.
func Read(ctx context.Context, lake objstore.Bucket, path string) (State, error) {
	found := map[string]bool{}
	for o, err := range lake.List(ctx, objectKey(path, lakeformat.Own), "") {
		if err != nil {
			return State{}, fmt.Errorf("check whether %s is being rebuilt: %w", path, err)
		}
		name := strings.TrimPrefix(o.Key, objectKey(path, ""))
		if name > lakeformat.Filling { // the last of these objects in a listing
			break
		}
		found[name] = true
	}

	s := State{Incomplete: found[lakeformat.Filling]}.withoutReplacement()
	switch {
	case found[lakeformat.RebuildCancel]:
		s.Pending = Cancel
		s.overruled = found[lakeformat.RebuildRequest]
	case found[lakeformat.RebuildRequest]:
		s.Pending = Rebuild
	}

	if !found[lakeformat.Rebuild] {
		return s, nil
	}
	dir, cause, err := admin.ReadRebuild(ctx, lake, path)
	if err != nil || dir == "" {
		return s, err
	}
	return s.withReplacement(dir, cause, nil), nil
}

// Recover is like Read, but first cleans up after a rebuild that has already replaced the table.
func Recover(ctx context.Context, lake objstore.Bucket, path string) (State, error) {
	s, err := Read(ctx, lake, path)
	if err != nil || s.Dir == "" {
		return s, err
	}

	s.Dir, err = admin.Anew(ctx, lake, path)
	if s.Dir == "" {
		return s.withoutReplacement(), err
	}

	s.Correction, err = admin.CorrectionOf(ctx, lake, path)
	if err != nil {
		return s, err
	}

	if s.Pending == Rebuild && s.Correction != nil {
		request, err := lake.Get(ctx, objectKey(path, lakeformat.RebuildRequest))
		if string(request) != repeatContent {
			s.Correction = nil
		}
		if errors.Is(err, objstore.ErrNotFound) { // The task has taken it meanwhile.
			return Recover(ctx, lake, path)
		}
		return s, err
	}

	if s.Pending != None {
		return s, nil
	}

	t, err := delta.Open(ctx, lake, path)
	if errors.Is(err, delta.ErrNotTable) { // There is nothing left to replace. The table is then filled like any other that is missing.
		s.Pending = Cancel
		return s, nil
	}
	if err == nil && rebuildlog.IsFenced(t.Cached(), s.Dir) { // It can never replace the table, and its successor has not begun.
		s.Pending = Rebuild
	}
	return s, err
}

// Submit stores a request in the place of the pending one. None withdraws a request to rebuild. The caller then restarts the table's task;
// if it fails to, any later run finds the request.
func Submit(ctx context.Context, lake objstore.Bucket, path string, r Request) error {
	actions := [...]Action{None: DropRequest, Rebuild: RequestRebuild, Cancel: RequestCancel}
	return Store(ctx, lake, path, &State{}, actions[r])
}

// Repeat is like submitting Rebuild, but leaves a cancellation in force, and a correction stays one.
func Repeat(ctx context.Context, lake objstore.Bucket, path string) error {
	correction, err := admin.CorrectionOf(ctx, lake, path)
	if err != nil {
		return err
	}
	return Store(ctx, lake, path, &State{Correction: correction}, RepeatRebuild)
}

// Store performs an Action on the objects of a table. s is the state that Next has returned with it. BeginRebuild sets its Dir.
func Store(ctx context.Context, lake objstore.Bucket, path string, s *State, a Action) error {
	if err := write(ctx, lake, path, s, a); err != nil {
		return fmt.Errorf("%s: %s: %w", path, a, err)
	}
	return nil
}

func write(ctx context.Context, lake objstore.Bucket, path string, s *State, a Action) (err error) {
	put := func(name, content string) error { return lake.Put(ctx, objectKey(path, name), []byte(content)) }
	remove := func(name string) error { return lake.Delete(ctx, objectKey(path, name)) }
	switch a {
	case MarkFilling:
		return put(lakeformat.Filling, fillingContent)
	case ClearFilling:
		return remove(lakeformat.Filling)
	case RequestRebuild:
		if err := remove(lakeformat.RebuildCancel); err != nil { // first, since a run that found both objects would drop the request
			return err
		}
		return put(lakeformat.RebuildRequest, requestContent)
	case RepeatRebuild:
		if s.Correction == nil {
			return put(lakeformat.RebuildRequest, requestContent)
		}
		err := lake.PutIfAbsent(ctx, objectKey(path, lakeformat.RebuildRequest), []byte(repeatContent))
		if errors.Is(err, objstore.ErrExists) { // Any request starts over.
			return nil
		}
		return err
	case RequestCancel:
		if err := put(lakeformat.RebuildCancel, requestContent); err != nil {
			return err
		}
		return remove(lakeformat.RebuildRequest)
	case DropRequest:
		return remove(lakeformat.RebuildRequest)
	case BeginRebuild:
		if s.Correction != nil {
			s.Dir, err = admin.BeginCorrection(ctx, lake, path, s.Correction)
			return err
		}
		s.Dir, err = admin.BeginRebuild(ctx, lake, path, s.Migration)
		return err
	case RecordDropped:
		return admin.AbandonMigration(ctx, lake, path)
	case Discard:
		if err := admin.DiscardRebuild(ctx, lake, path); err != nil {
			return err
		}
		return remove(lakeformat.RebuildCancel) // last, so that the next run finishes an attempt that was interrupted
	default:
		return errors.ErrUnsupported
	}
}
