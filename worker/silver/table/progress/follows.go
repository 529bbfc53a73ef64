package progress

// Follows reports whether the progress under a key is that of the bronze table with an id, or was recorded without one.
func (p *Progress) Follows(key, table string) bool {
	return p.laps[key] == 0 || p.Merged[key+fromMark+table] == p.laps[key]
}
