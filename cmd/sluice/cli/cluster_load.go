package cli

import (
	"cmp"
	"fmt"
	"slices"

	"sluice.io/sluice/internal/cluster"
)

// tablesShown limits the tables in the text of the cluster's status.
const tablesShown = 30

// printLoad prints how busy the nodes and their tables are. It leaves out nodes that do not report it.
func (a *app) printLoad(conditions []condition) error {
	type placed struct {
		cluster.TableUsage
		node string
	}

	var nodes [][]string
	var tables []placed
	for _, c := range conditions {
		u := c.Usage
		if u.CPULimit == 0 {
			continue
		}
		nodes = append(nodes, []string{c.Node, cmp.Or(c.Zone, "-"), fmt.Sprintf("%d %%", u.CPUPercent()),
			fmt.Sprintf("%.3f of %g", inCores(u.CPU), inCores(u.CPULimit)), fmt.Sprintf("%d of %d MiB", u.Memory>>20, u.MemoryLimit>>20)})
		for _, t := range u.Tables {
			tables = append(tables, placed{t, c.Node})
		}
	}

	if len(nodes) == 0 {
		return nil
	}
	fmt.Fprintln(a.Out)
	if err := a.columns([]string{"NODE", "ZONE", "BUSY", "CORES", "MEMORY"}, nodes); err != nil || len(tables) == 0 {
		return err
	}

	slices.SortStableFunc(tables, func(a, b placed) int {
		return cmp.Or(cmp.Compare(b.CPU, a.CPU), cmp.Compare(b.IndexBytes, a.IndexBytes))
	})
	var rows [][]string
	for _, t := range tables[:min(len(tables), tablesShown)] {
		index := fmt.Sprintf("%.1f MiB", float64(t.IndexBytes)/(1<<20))
		rows = append(rows, []string{t.Table, t.Connector, t.node, fmt.Sprintf("%.3f", inCores(t.CPU)), index})
	}

	fmt.Fprintln(a.Out)
	if err := a.columns([]string{"TABLE", "CONNECTOR", "NODE", "CORES", "KEY INDEX"}, rows); err != nil || len(rows) == len(tables) {
		return err
	}
	_, err := fmt.Fprintf(a.Out, "and %d more; --output json lists all tables\n", len(tables)-len(rows))
	return err
}

func inCores(cpu int64) float64 { return float64(cpu) / cluster.Core }
