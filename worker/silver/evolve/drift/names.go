package drift

import "sluice.io/sluice/worker/silver/table/mergestate"

// Names returns the names of the columns that the source had last, and of those that it had only before that. Both include the columns
// that the table leaves out.
func Names(l mergestate.Findings) (present, gone []string) {
	s, _ := new(Tracker).load(l)
	for _, c := range s.Columns {
		if c.Gone {
			gone = append(gone, c.Name)
		} else {
			present = append(present, c.Name)
		}
	}
	return present, gone
}
