package silver_test

import "math/rand/v2"

// historyModes returns the modes for histories. Their laws have one exception: lost changes, whose versions cannot be known.
func historyModes() map[string]simMode {
	m := modes()
	delete(m, "late placeholders")
	delete(m, "late one")
	delete(m, "flat") // null-valued records have no source time

	// If a row moves to a key whose delete was lost, and the end of the next snapshot is late, the move is taken for an update of that key's
	// row. Only the check against bronze corrects its omitted values, and histories have none.
	delete(m, "snapshots toast")

	m["new snapshots lineage one"] = simMode{tombs: true, full: true, parts: 1, keys: 8, failover: 2, resnap: true, repeats: true}
	m["new snapshots lineage named"] = simMode{
		tombs:    true,
		full:     true,
		parts:    3,
		keys:     8,
		failover: 2,
		named:    true,
		resnap:   true,
		repeats:  true,
		late:     true,
	}

	m["placeholders late"] = simMode{tombs: true, keyChange: true, parts: 3, keys: 8, late: true, repeats: true}
	m["placeholders late one"] = simMode{tombs: true, keyChange: true, parts: 1, keys: 5, late: true, txMeta: true}
	return m
}

// modes are the kinds of sources. gaps marks those in which a value may be unknown in the end: docs/cdc-formats.md.
func modes() map[string]simMode {
	return map[string]simMode{
		"placeholders":       {tombs: true, keyChange: true, parts: 3, keys: 8},
		"placeholders one":   {tombs: true, keyChange: true, parts: 1, keys: 5, txMeta: true},
		"repeats":            {tombs: true, keyChange: true, parts: 3, keys: 8, repeats: true, snapshots: true},
		"late":               {tombs: true, parts: 3, keys: 8, late: true, txMeta: true, repeats: true, snapshots: true},
		"late full":          {tombs: true, full: true, parts: 3, keys: 8, late: true, repeats: true},
		"shift":              {tombs: true, keyChange: true, full: true, parts: 3, keys: 8, repeats: true},
		"shift blocks":       {tombs: true, keyChange: true, full: true, parts: 2, keys: 6, txMeta: true},
		"truncate":           {tombs: true, keyChange: true, full: true, parts: 3, keys: 8, truncates: true, repeats: true},
		"truncate toast":     {tombs: true, parts: 3, keys: 8, truncates: true, late: true},
		"no tombstones":      {keyChange: true, full: true, parts: 3, keys: 8, repeats: true, late: true},
		"no positions":       {tombs: true, bare: true, full: true, parts: 3, keys: 8},
		"no hints":           {tombs: true, noHints: true, keyChange: true, full: true, parts: 3, keys: 8},
		"new snapshots":      {tombs: true, full: true, parts: 3, keys: 8, resnap: true},
		"new snapshots late": {tombs: true, full: true, keyChange: true, parts: 3, keys: 8, resnap: true, repeats: true, late: true},
		"new snapshots pg":   {tombs: true, full: true, keyChange: true, parts: 3, keys: 8, resnap: true, postgres: true, repeats: true},
		"snapshots behind": {
			tombs:     true,
			keyChange: true,
			parts:     3,
			keys:      8,
			resnap:    true,
			window:    true,
			postgres:  true,
			repeats:   true,
			fresh:     true,
		},
		"snapshots toast one": {tombs: true, keyChange: true, parts: 1, keys: 5, resnap: true, postgres: true},
		"snapshots toast":     {tombs: true, keyChange: true, parts: 3, keys: 8, resnap: true, postgres: true, unresolved: true},
		"flat":                {flat: true, noHints: true, full: true, keyChange: true, parts: 3, keys: 8, repeats: true},
		"late placeholders":   {tombs: true, keyChange: true, parts: 3, keys: 8, late: true, repeats: true, gaps: true},
		"late one":            {tombs: true, keyChange: true, parts: 1, keys: 5, late: true, txMeta: true, gaps: true},
		"new lineage one":     {tombs: true, keyChange: true, full: true, parts: 1, keys: 8, failover: 2, repeats: true},
		"new lineage named": {
			tombs:     true,
			keyChange: true,
			full:      true,
			parts:     3,
			keys:      8,
			failover:  2,
			named:     true,
			late:      true,
			repeats:   true,
			truncates: true,
		},
		"new lineage toast": {tombs: true, keyChange: true, parts: 3, keys: 8, failover: 2, named: true},
		"all at once": {
			tombs:     true,
			keyChange: true,
			full:      true,
			parts:     3,
			keys:      10,
			repeats:   true,
			late:      true,
			truncates: true,
			snapshots: true,
			txMeta:    true,
		},
	}
}

// draw turns a mode with any set into a random kind of source, to cover combinations that are not listed.
func (m simMode) draw(rng *rand.Rand, scd int) simMode {
	if !m.any {
		return m
	}

	yes := func() bool { return rng.IntN(2) == 0 }
	m = simMode{
		any:       true,
		full:      yes(),
		txMeta:    rng.IntN(3) == 0,
		tombs:     yes(),
		repeats:   yes(),
		late:      rng.IntN(3) == 0,
		truncates: yes(),
		snapshots: yes(),
		keyChange: rng.IntN(4) > 0,
		parts:     1 + rng.IntN(3),
		keys:      4 + rng.Int64N(7),
	}

	switch rng.IntN(6) {
	case 0:
		m.resnap, m.postgres = true, yes() || !m.full
		m.window = m.postgres && !m.full && m.keyChange
	case 1:
		m.failover, m.named = 2, m.parts > 1 || yes()
	case 2:
		m.full, m.engine = true, "mysql"
	case 3: // only offsets order events that share a position; no truncates
		m.full = true
		m.noHints = true
		m.engine = "sqlserver"
		m.late = false
		m.truncates = false
	case 4: // without positions, offsets decide everything
		m.full = true
		m.bare = true
		m.txMeta = false
		m.late = false
		m.truncates, m.repeats = m.truncates && m.parts == 1 && scd == 1, m.repeats && scd == 1
	}

	m.noHints = m.noHints || (m.full && rng.IntN(4) == 0)
	m.nulls = m.full && rng.IntN(3) == 0
	m.gaps = m.late && m.keyChange && !m.full
	return m
}
