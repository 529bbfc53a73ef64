package erase

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/takeover"
)

// runAndFindOriginals is like run, and then turns to the files outside the lake. It purges the copies in catalogs, and reports the files
// from which the scope's tables were copied (silver.continue). Those belong to the user, so Sluice never deletes them. It also reports the
// lakes that have the same topics and cannot be read.
func (j *job) runAndFindOriginals(ctx context.Context) error {
	if err := j.run(ctx); err != nil {
		return err
	}
	if err := j.purgeCopies(ctx); err != nil {
		return err
	}
	if j.receipt.tidies() {
		return nil
	}

	for _, t := range j.scope.silver {
		origin, err := lakeformat.TakeoverOf(t.Cached().Metadata.Configuration)
		if err != nil {
			return err
		}
		if origin != nil {
			j.reportOriginals(ctx, t.Path(), origin)
		}
	}

	for _, t := range slices.Concat(j.scope.bronze, j.scope.silver, j.scope.gold) {
		if err := j.reportForeignIceberg(ctx, t.Path()+"/"); err != nil {
			return err
		}
	}

	j.reportUnreachable(ctx)
	return nil
}

// reportForeignIceberg reports the Iceberg metadata that another program has written in the directory of a table.
func (j *job) reportForeignIceberg(ctx context.Context, table string) error {
	for _, directory := range []string{"metadata/", lakeformat.IcebergFolder + "metadata/"} {
		for info, err := range j.lake.List(ctx, table+directory, "") {
			if err != nil {
				return err
			}

			if lakeformat.IsForeignIceberg(strings.TrimPrefix(info.Key, table)) {
				text := "the Iceberg metadata that another program has written in " + table + directory + ", which has the smallest and " +
					"largest values of old files: delete it, let that program write it again, and then repeat the erasure"
				j.order.Found.Missed = append(j.order.Found.Missed, text)
				j.cannotReach("%s", text)
				break
			}
		}
	}

	return nil
}

func (j *job) reportUnreachable(ctx context.Context) {
	if j.UnreachableReaders == nil {
		return
	}

	for _, connector := range j.UnreachableReaders(ctx, j.scope.topics) {
		text := fmt.Sprintf("the lake of the connector %s, which reads the same topics: that lake cannot be read, so repeat the erasure for "+
			"its table when it is back", connector)
		j.order.Found.Missed = append(j.order.Found.Missed, text)
		j.cannotReach("%s", text)
	}
}

func (j *job) reportOriginals(ctx context.Context, table string, origin *lakeformat.Takeover) {
	if origin.Snapshot != 0 {
		j.cannotReach("the old writer's manifests in the metadata directory of the Iceberg table that %s continues, which have the smallest and "+
			"largest values of its files: delete the Avro files there together with the original data files", table)
	}
	if !takeover.HasOriginals(ctx, origin) {
		return
	}

	directory, _, _ := strings.Cut(origin.Directory, "?")
	advice := "delete that directory once you no longer need to undo the cutover"
	if origin.IsShared {
		advice = "delete those files, but not the directory, which other tables may share"
	}

	text := fmt.Sprintf("%s, which has the original files that %s has copied: %s", directory, table, advice)
	j.order.Found.Missed = append(j.order.Found.Missed, text)
	j.cannotReach("%s", text)
}
