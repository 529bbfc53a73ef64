package worker

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/file"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sys/resource"
)

func TestNearlyFullDiskRaisesNotice(t *testing.T) {
	t.Parallel()
	var board notice.List
	board.Raise(notice.Notice{Kind: kindDiskFull, Subject: "data.dir of other", Text: "of another node"})
	disks := map[string]resource.DiskUsage{}
	w := &diskWatch{
		o: &Options{Node: "a", DataDir: "/data", Notices: func(string, uint64) notice.Board { return &board }},
		lakes: func(context.Context, cluster.Connector) []directory {
			return []directory{{setting: "lake.url", path: "/lake"}}
		},
		usage: func(dir string) (resource.DiskUsage, bool) { return disks[dir], true },
	}

	mine := []cluster.Assignment{{Task: cluster.Task{ID: cluster.TaskID{Connector: "shop"}}}}
	expect := func(mine []cluster.Assignment, want ...string) {
		t.Helper()
		w.check(t.Context(), []cluster.Connector{{Name: "shop"}}, mine)
		got := board.All()
		if len(got) != len(want) {
			t.Fatalf("notices %+v, want %q", got, want)
		}

		for i, n := range got {
			if !strings.Contains(n.Text, want[i]) {
				t.Errorf("notice %q, want %q", n.Text, want[i])
			}
		}
	}

	disks["/lake"] = resource.DiskUsage{FreeBytes: 50 << 30, Bytes: 1000 << 30}
	expect(mine, "another node")
	disks["/lake"] = resource.DiskUsage{FreeBytes: 1 << 20, Bytes: 1000 << 30}
	disks["/data"] = resource.DiskUsage{FreeInodes: 10, Inodes: 1000}
	expect(mine, "(/data) on node a is running out of inodes", "another node", "(/lake) on node a is running out of space")
	delete(disks, "/data")
	expect(mine, "another node", "/lake")
	expect(nil, "another node")
}

func TestDiskOfALakeDoesNotShowAResolvedReference(t *testing.T) {
	t.Setenv("LAKE_NAME", "hunter2")
	var board notice.List
	open := func(_ context.Context, url string) (objstore.Bucket, error) {
		return file.Open(strings.TrimPrefix(url, "file://"))
	}

	rt, err := New(Options{
		Node:      "a",
		Ownership: newCluster(),
		Formats:   formats.Default(),
		OpenLake:  open,
		Notices:   func(string, uint64) notice.Board { return &board },
	})
	if err != nil {
		t.Fatal(err)
	}

	full := func(string) (resource.DiskUsage, bool) { return resource.DiskUsage{FreeBytes: 1, Bytes: 1 << 40}, true }
	w := &diskWatch{o: &rt.opts, lakes: rt.localLakes, usage: full}
	sink := cluster.Connector{
		Name: "shop",
		Config: map[string]string{
			"connector.class": "LakehouseSink",
			"topics":          "t",
			"lake.url":        "file://" + t.TempDir() + "/${env:LAKE_NAME}",
		},
	}

	w.check(t.Context(), []cluster.Connector{sink}, own(1, cluster.Task{ID: cluster.TaskID{Connector: "shop"}}))
	for _, shown := range []string{fmt.Sprint(*w.measured.Load()), fmt.Sprintf("%#v", board.All())} {
		if strings.Contains(shown, "hunter2") || !strings.Contains(shown, "${env:LAKE_NAME}") {
			t.Errorf("want the reference instead of its value in %s", shown)
		}
	}
}
