package succession

import "strings"

// Fate is what a database's catalog shows of an older table.
type Fate int

// The fates.
const (
	// Unknown means that only events are known.
	Unknown Fate = iota
	// Remains means that nothing suggests that the table has lost its name.
	Remains
	// Vanished means that the previous poll has found the table, and Unlisted that it has been missing for longer.
	Vanished
	Unlisted
)

// Evidence is all that is known about whether a table has the rows of an older one.
type Evidence struct {
	// Old is the older table, and Now the one that may have its rows.
	Old, Now Observed
	Fate     Fate
	// Protected means that columns of the older table are hidden, and Excluded that all of it is.
	Protected, Excluded bool
	// WasPartition means that the catalog has listed the newer table as a partition of the older one.
	WasPartition bool
	// Existed means that the newer table's name is not new, and Reshaped that its columns have just changed.
	Existed, Reshaped bool
}

// Kinship is how closely two tables are related.
type Kinship int

// The kinships. A table that only resembles an older one does not count if another continues it.
const (
	Strangers Kinship = iota
	Resembles
	Continues
)

// Verdict is the answer to an Evidence.
type Verdict struct {
	Kinship Kinship
	// Reason is a clause for notices.
	Reason string
}

// IsRelated reports whether the newer table may have rows of the older one.
func (v Verdict) IsRelated() bool { return v.Kinship != Strangers }

func verdictIf(applies bool, kinship Kinship, reason string) Verdict {
	if !applies {
		return Verdict{}
	}
	return Verdict{kinship, reason}
}

// Judge decides whether a table may be an older one under another name, a copy of it, or one of its partitions. These guesses are frozen:
// the answer to a migration that they miss is columns.new=review.
//
// The first case that applies decides. An identity is an ID that the database keeps when a table is renamed. In the examples, the older
// table is users(id, name, email, ssn).
func (e Evidence) Judge() Verdict {
	old, now := Named(e.Old.Columns), Named(e.Now.Columns)
	old.Identity, now.Identity = e.Old.Identity, e.Now.Identity
	// The likelihood rises with the share of the older table's columns that the newer one has: half, most, all, and then the same columns
	// with no others. Identical means that their identities match.
	likelihood := SameTable(old, now)
	hasSimilarName := SimilarNames(e.Old.Name, e.Now.Name)
	const alike = "their columns are alike"

	switch {
	case likelihood == Identical:
		return Verdict{Continues, "the database has identified it"}
	case e.Fate == Unknown:
		return verdictIf(e.Now.MayContinue(e.Old), Resembles, alike)

	// Without an identity, a rename looks like a drop and a new table. If users has just vanished, people(id, name, email) continues it.
	case e.Excluded && e.Old.Identity == "" && e.Fate == Vanished:
		return verdictIf(likelihood >= MostColumns, Continues, alike)
	case e.Excluded:
		// A copy, or a partition that is loaded before it is attached, has its own identity but exactly the columns of its table. Columns
		// such as id and value prove nothing by themselves, since unrelated tables have them too.
		isTelling := e.Fate == Vanished || old.Distinctive() || strings.Contains(strings.ToLower(e.Now.Name), strings.ToLower(e.Old.Name))
		return verdictIf(likelihood == SameColumns && isTelling, Resembles, alike)

	case e.Now.Identity != "" && e.Protected && e.WasPartition:
		return Verdict{Continues, "it was one of its partitions"}
	case e.Now.Identity != "":
		// Its identity does not match, so it can at most resemble the older table. It may be a copy, or a partition that is not attached.
		// Or a migration has replaced the table between two polls: users has vanished, and users_v2(id, name, email) has a similar name and
		// most of its columns.
		isMigrated := e.Fate == Vanished && (likelihood == AllColumns || (likelihood == MostColumns && hasSimilarName))
		return verdictIf(!e.Existed && e.Protected && (likelihood == SameColumns || isMigrated), Resembles, alike)

	// Without identities, columns are the only evidence. The more else suggests a rename, the fewer of them need to match.
	case e.Existed: // it may have replaced the table that had its name
		return verdictIf(likelihood == SameColumns && (e.Protected || e.Reshaped), Continues, alike)
	case e.Fate == Vanished:
		// Even people(id, name, mail, tax_id) counts, which has kept only two of the four names.
		return verdictIf(likelihood >= HalfOfColumns, Continues, "it appeared when that went away")
	case e.Fate == Unlisted: // it had a name that is not selected
		return verdictIf(likelihood >= AllColumns, Continues, alike)
	}

	// The older table's name is still listed. Another table may have taken that name, or an online migration may be copying the rows, as to
	// _users_new(id, name, email, ssn, phone). That matters only if users has hidden columns.
	isCopy := likelihood == SameColumns || (likelihood == AllColumns && (hasSimilarName || e.Now.MayContinue(e.Old)))
	return verdictIf(e.Protected && isCopy, Continues, alike)
}
