package compact

import (
	"context"
	"fmt"
	"path"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
)

// RewriteKind is the Job.Kind of the rewrites that a table's owner does.
const RewriteKind = "opt"

// CopiedBefore lists the files that rewrites and widenings have made from the versions before s, whether or not they were committed.
func CopiedBefore(ctx context.Context, s *delta.Snapshot) (files []objstore.Info, err error) {
	t := s.Table()
	for _, prefix := range []string{RewriteKind + "-", copyPrefix} {
		for info, err := range t.Bucket().List(ctx, path.Join(t.Path(), prefix), "") {
			if err != nil {
				return nil, fmt.Errorf("list the rewritten files of %s: %w", t.URL(), err)
			}

			next, ok := lakeformat.IntendedVersion(info.Key)
			if !ok || path.Dir(info.Key) != t.Path() { // another table may be below this one
				continue
			}
			if next <= s.Version {
				files = append(files, info)
			}
		}
	}

	return files, nil
}
