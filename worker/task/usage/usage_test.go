package usage

import (
	"testing"
	"testing/fstest"
	"time"

	"sluice.io/sluice/internal/cluster"
)

func TestMeasuredTimeIsDividedByTheEstimates(t *testing.T) {
	const ms = time.Millisecond
	a, b := cluster.TaskID{Table: "a"}, cluster.TaskID{Table: "b"}
	var m Meter
	m.Add(time.Second, time.Second, map[cluster.TaskID]time.Duration{a: time.Second, {Table: "gone"}: ms})
	if u := m.Read(); len(u.Tasks) > 0 {
		t.Errorf("tasks that have only just started are reported: %+v", u)
	}

	for range window {
		m.Add(time.Second, 200*ms, map[cluster.TaskID]time.Duration{a: 20 * ms, b: 75 * ms})
	}
	u := m.Read()
	millicores := func(cpu int64) int64 { return (cpu + 500) / 1000 }
	if millicores(u.CPU) != 200 || len(u.Tasks) != 2 || millicores(u.Tasks[0].CPU) != 40 || millicores(u.Tasks[1].CPU) != 150 {
		t.Errorf("the usage is %+v", u)
	}
}

func TestABurstWithoutMoreTrafficIsNoLoadOfTheTasks(t *testing.T) {
	const ms = time.Millisecond
	var m Meter
	for _, phase := range []struct {
		name          string
		seconds       int
		cpu, estimate time.Duration
		tables        []string
		want          int64 // millicores of the first table
	}{
		{"idle", 120, 30 * ms, 0, []string{"a"}, 0},
		{"traffic begins", window, 200 * ms, 95 * ms, []string{"a"}, 190},
		{"steady", 120, 200 * ms, 95 * ms, []string{"a"}, 190},
		{"a compaction", 30, 1000 * ms, 95 * ms, []string{"a"}, 190},
		{"after it", 120, 200 * ms, 95 * ms, []string{"a"}, 190},
		{"more traffic", window, 400 * ms, 195 * ms, []string{"a"}, 390},
		{"lasting work", 80, 800 * ms, 195 * ms, []string{"a"}, 780},
		{"a costly table arrives", window, 1580 * ms, 195 * ms, []string{"a", "b"}, 780},
	} {
		estimates := map[cluster.TaskID]time.Duration{}
		for _, table := range phase.tables {
			estimates[cluster.TaskID{Table: table}] = phase.estimate
		}

		for range phase.seconds {
			m.Add(time.Second, phase.cpu, estimates)
		}
		u := m.Read()
		if got := (u.Tasks[0].CPU + 500) / 1000; got != phase.want || (u.CPU+500)/1000 != phase.cpu.Milliseconds() {
			t.Errorf("%s: the table has %d millicores instead of %d, and the node %d microcores", phase.name, got, phase.want, u.CPU)
		}
	}
}

func TestQuotaOfAContainerLowersTheLimit(t *testing.T) {
	const machine = 2 * cluster.Core
	for text, want := range map[string]int64{"": machine, "max 100000\n": machine, "900000 100000\n": machine, "50000 100000\n": 500_000} {
		if got := limitWith(text, machine); got != want {
			t.Errorf("%q gives %d, want %d", text, got, want)
		}
	}
}

func TestTheLowestCgroupLimitsTheCPU(t *testing.T) {
	for groups, files := range map[string]map[string]string{
		"0::/":                {"cpu.max": "50000 100000"},
		"0::/slice/unit":      {"slice/unit/cpu.max": "50000 100000", "slice/cpu.max": "max 100000", "other/cpu.max": "1000 100000"},
		"0::/small/unit":      {"small/unit/cpu.max": "150000 100000", "small/cpu.max": "25000 50000"},
		"3:cpu,cpuacct:/unit": {"cpu/unit/cpu.cfs_quota_us": "50000", "cpu/unit/cpu.cfs_period_us": "100000", "cpu/cpu.cfs_quota_us": "-1"},
	} {
		root := fstest.MapFS{"proc/self/cgroup": {Data: []byte(groups + "\n")}}
		for name, text := range files {
			root["sys/fs/cgroup/"+name] = &fstest.MapFile{Data: []byte(text + "\n")}
		}

		if got := limitIn(root, 2*cluster.Core); got != cluster.Core/2 {
			t.Errorf("%s: the limit is %d", groups, got)
		}
	}
}

func TestTablesThatMergeAtDifferentMomentsOfAMinuteHaveEqualLoads(t *testing.T) {
	var m Meter
	for second := range 180 {
		estimates := map[cluster.TaskID]time.Duration{{Table: "a"}: 0, {Table: "b"}: 0}
		if table, ok := map[int]string{10: "a", 40: "b"}[second%60]; ok {
			estimates[cluster.TaskID{Table: table}] = perMerge
		}
		m.Add(time.Second, 10*time.Millisecond, estimates)

		if tasks := m.Read().Tasks; second >= 60 && (tasks[0].CPU == 0 || tasks[0].CPU != tasks[1].CPU) {
			t.Fatalf("after %d seconds, the loads are %+v", second, tasks)
		}
	}
}
