package backup

import (
	"maps"
	"testing"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
)

func TestAVanishedTableStaysWhileAConnectorWritesIt(t *testing.T) {
	const (
		cluster = `{"cluster":"c","connectors":[{"tables":["bronze/db","silver/db"]}]}`
		mirror  = `{"connectors":[{"name":"sink","config":{"connector.class":"LakehouseSink","topics.regex":"d.*",
			"silver.columns.mask":"id","silver.columns.mask.salt":"${env:SLUICE_SECRET_WAS_NOT_SAVED}"}}]}`
		clusterKey, mirrorKey = lakeformat.Clusters + "c.json", lakeformat.Mirrors + "m.json"
		progressKey           = lakeformat.Sources + "shop/00000000000000000001.json"
		read, ended           = `{"records":{"t":{"topic":"db"}}}`, `{"records":{"t":{"topic":"db","gone":true}}}`
	)

	inWorld(t, func(t *testing.T, original, _ *world) {
		original.remove(lakeformat.Sources)
		for name, c := range map[string]struct {
			objects map[string]string
			kept    bool
		}{
			"a cluster":           {map[string]string{clusterKey: cluster}, true},
			"a replaced cluster":  {map[string]string{clusterKey: cluster, lakeformat.Clusters + "d.json": `{"replaced":{"c":1}}`}, false},
			"a mirror":            {map[string]string{mirrorKey: mirror, progressKey: read}, true},
			"a mirror on Kafka":   {map[string]string{mirrorKey: mirror}, true},
			"a table that ended":  {map[string]string{mirrorKey: mirror, progressKey: ended}, false},
			"an adopted mirror":   {map[string]string{mirrorKey: mirror, lakeformat.Adopted + "m.json": "{}"}, false},
			"a deleted connector": {map[string]string{clusterKey: "{}"}, false},
		} {
			t.Log(name)
			lake, destination := original.clone(), newWorld(t, "destination")
			for key, text := range c.objects {
				lake.must(lake.Put(lake.ctx, key, []byte(text)))
			}
			destination.backUp(lake)
			want := destination.contents(silverPath)

			lake.remove(bronzePath)
			lake.remove(silverPath)
			lake.create("gold/new")
			if !c.kept {
				if destination.backUp(lake); len(destination.contents(silverPath)) > 0 {
					t.Error("a dropped table stays in the backup")
				}
				continue
			}

			for range 2 {
				_, err := Run(t.Context(), lake, destination, nil)
				lake.wantError(err, "the lake has lost bronze/db, silver/db")
			}
			destination.open("gold/new")
			if !maps.Equal(want, destination.contents(silverPath)) {
				t.Error("the only copy has changed")
			}

			// Both fixes in the message work.
			givenUp := newWorld(t, "given-up").replace("", destination)
			givenUp.remove(bronzePath)
			givenUp.remove(silverPath)
			givenUp.backUp(lake)

			destination.backUp(lake.replace(bronzePath, destination).replace(silverPath, destination))
			destination.wantRows(3, 3, 3)
		}
	})
}

func TestATableThatASinkHasCreatedAgainNeverReplacesTheCopy(t *testing.T) {
	inWorld(t, func(t *testing.T, lake, _ *world) {
		destination := newWorld(t, "destination")
		destination.backUp(lake)
		want := destination.contents(silverPath)
		lost := lake.open(silverPath)

		lake.remove(silverPath)
		_, err := delta.Create(lake.ctx, lake, silverPath, delta.CreateOptions{
			Schema:        lost.Schema(),
			Configuration: map[string]string{lakeformat.PropKeys: "id"},
		})
		lake.must(err)

		_, err = Run(t.Context(), lake, destination, nil)
		lake.wantError(err, "the lake has lost silver/db")
		if !maps.Equal(want, destination.contents(silverPath)) {
			t.Error("the only copy has changed")
		}
	})
}

func TestANewTableReplacesOnlyTheCopyOfADroppedOne(t *testing.T) {
	inWorld(t, func(t *testing.T, lake, _ *world) {
		lake.must(lake.Put(lake.ctx, lakeformat.Clusters+"c.json", []byte(`{"cluster":"c","connectors":[{"tables":["silver/db"]}]}`)))
		destination := newWorld(t, "destination")
		destination.backUp(lake)
		want := destination.contents(silverPath)
		id := lake.open(silverPath).Metadata.ID

		lake.remove(silverPath)
		lake.create(silverPath)
		lake.create("gold/new")
		for range 2 {
			_, err := Run(t.Context(), lake, destination, nil)
			lake.wantError(err, "the lake has lost silver/db")
		}

		destination.open("gold/new")
		if !maps.Equal(want, destination.contents(silverPath)) {
			t.Error("the only copy has changed")
		}

		lake.must(lake.Put(lake.ctx, lakeformat.Dropped+id, []byte(silverPath)))
		destination.backUp(lake)
		if got := destination.open(silverPath).Metadata.ID; got != lake.open(silverPath).Metadata.ID {
			t.Errorf("the backup still has the dropped table %s", got)
		}
	})
}
