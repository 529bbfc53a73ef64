package progress

// Follows reports whether the progress of a feed is of the bronze table with an id, or was recorded without one.
func (p *Progress) Follows(feed, table string) bool {
	return p.laps[feed] == 0 || p.Merged[feed+fromMark+table] == p.laps[feed]
}
