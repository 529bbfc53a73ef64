package clusterstate

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/file"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/expect"
)

func (c *testCluster) wantNewLake(want bool) {
	c.t.Helper()
	for _, m := range c.Members() {
		if rec := c.node(m.ID); rec != nil {
			expect.Equal(c.t, rec.Memory.Defaults().IsNew(), want, m.ID)
		}
	}
}

func TestANewLakeStaysNew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, lake := startWithTables(t)
		c.wantNewLake(true)
		startCluster(t, "restored", "other", copyOf(t, lake)).wantNewLake(true)

		c.restartOn(lake.Fail(storetest.Get, lakeformat.Defaults, errRefused), "n1", "n4")
		c.wantNewLake(true)
		c.wantWaiting(false)

		lake.Unhook()
		must(t, lake.Put(t.Context(), lakeformat.Defaults, []byte("damaged")))
		c.restartOn(lake, "n1", "n4")
		c.wantNewLake(true)
		c.wantWaiting(false)
	})
}

func TestANewVolumeIsANewLake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		must(t, os.Mkdir(filepath.Join(dir, "lost+found"), 0))
		startCluster(t, "c", "host", expect.Must(file.Open(dir))).wantNewLake(true)
	})
}

func TestAnExistingClusterNeverBeginsANewLake(t *testing.T) {
	for name, prepare := range map[string]func(*testCluster){
		"founded by 0.9": func(c *testCluster) { c.isUpgraded = true },
		"founded on an older lake": func(c *testCluster) {
			c.acceptsAnyLake = true
			c.restartOn(addTables(c.t, mem.New("older")), "n1")
			c.wantNewLake(false)
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			t.Log(name)
			c := startCluster(t, "c", "host")
			prepare(c)
			c.restartOn(mem.New("unmounted"), "n1", "n2")
			c.wantNewLake(false)
			c.wantWaiting(false)
		})
	}
}

func TestAnOlderLakeStaysOlderAfterAStartInTheWrongPlace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, "c", "host", mem.New("mistyped"))
		c.restartOn(addTables(t, mem.New("older")), "n1")
		c.wantNewLake(false)
	})
}

func TestTasksRunIfTheCredentialsCoverOnlyTheirTables(t *testing.T) {
	for _, denied := range []storetest.Op{storetest.Write, storetest.Get | storetest.Write} {
		synctest.Test(t, func(t *testing.T) {
			lake := storetest.Wrap(mem.New("lake")).Fail(denied, lakeformat.Own, objstore.ErrPermission)
			c := startCluster(t, "c", "host", lake, lake)
			pass(time.Minute)

			for _, node := range []string{"n1", "n2"} {
				expect.Equal(t, c.node(node).Admitted(), true)
				expect.NoError(t, c.node(node).CheckTasks())
			}
			c.wantNewLake(false)
		})
	}
}

func TestNoTableIsCreatedUntilTheAgeOfTheLakeIsKnown(t *testing.T) {
	for _, failing := range []storetest.Op{storetest.Get, storetest.List} {
		for _, isEmpty := range []bool{true, false} {
			synctest.Test(t, func(t *testing.T) {
				lake := storetest.Wrap(mem.New("lake")).Fail(failing, "", errRefused)
				if !isEmpty {
					addTables(t, lake)
				}

				c := startCluster(t, "c", "host", lake, lake)
				pass(time.Minute)
				expect.ErrorIs(t, c.node("n2").CheckTasks(), errRefused)

				lake.Unhook()
				pass(time.Minute)
				c.wantWaiting(false)
				c.wantNewLake(isEmpty)
			})
		}
	}
}
