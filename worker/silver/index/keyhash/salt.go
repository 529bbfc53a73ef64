package keyhash

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table/memo"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// Salting says how a table hashes its keys. The zero value uses no salt.
//
// Whoever reads a hash without a salt can confirm a guess of the key. So if a sink hides a key column and has a salt, a new table
// identifies each row by the SHA-256 of the salt and the usual hash. All its rows store that in the column, so the index can be built
// without the salt. And since it follows from the usual hash, an erasure's record of that one holds under any salt.
//
// Without such a salt, the table makes its *own*. That is in its state, which is as private as the other hashes of keys under _sluice/.
//
// A table keeps its Salting until it is rebuilt, and records it at the end of table.PropMask. Earlier releases compare that property too,
// so they stop instead of doubling rows.
type Salting struct {
	salt string
	// mark is what the table records, or "".
	mark string
}

const (
	markPrefix = " sha256:"
	ownMark    = markPrefix + "own"
	// saltedText is no value that a masked column would have.
	saltedText = "\x00sluice key hash"
)

// Begin makes a new table use the salt of a sink. If there is none, it adds its own to the findings, provided that mayMakeOwn agrees.
func (s *Salting) Begin(sink *config.Sink, findings *mergestate.Findings, mayMakeOwn func() bool) {
	switch {
	case sink.SaltFingerprint() != "":
		s.Load(markPrefix+sink.SaltFingerprint(), sink)
	case mayMakeOwn == nil || mayMakeOwn():
		s.mark = ownMark
		s.LoadOwn(findings, true)
	}
}

// Load continues as a value of table.PropMask says, and reports whether the sink has the right salt for that. LoadOwn must follow.
func (s *Salting) Load(property string, sink *config.Sink) bool {
	s.salt, s.mark = "", strings.TrimPrefix(property, WithoutMark(property))
	if s.mark == "" || s.mark == ownMark {
		return true
	}

	s.salt, _ = sink.MaskOf(saltedText) // That is as secret as the salt itself, which a configuration does not give away.
	return s.mark == markPrefix+sink.SaltFingerprint()
}

// LoadOwn reads the own salt of a table that uses one, and returns false if it is lost. A table that is still empty gets a new one.
func (s *Salting) LoadOwn(findings *mergestate.Findings, isEmpty bool) bool {
	if s.mark != ownMark {
		return true
	}
	if isEmpty && !memo.Has(*findings, memo.KeySalt, "") {
		memo.KeySalt.Put(findings, "", rand.Text())
	}

	s.salt, _ = memo.KeySalt.Get(*findings, "")
	return s.salt != ""
}

// WithoutMark returns a value of table.PropMask without what a Salting has added.
func WithoutMark(property string) string {
	masks, _, _ := strings.Cut(property, markPrefix)
	return masks
}

// Mark returns what the table adds to table.PropMask.
func (s *Salting) Mark() string { return s.mark }

// IsOn reports whether the table uses a salt.
func (s *Salting) IsOn() bool { return s.mark != "" }

// Apply returns the hash that identifies a row, given the usual one of its key.
func (s *Salting) Apply(h fold.Hash) fold.Hash {
	if s.mark == "" {
		return h
	}

	var room [128]byte
	sum := sha256.Sum256(Append(append(room[:0], s.salt...), h))
	return fold.Hash{Hi: binary.BigEndian.Uint32(sum[:]), Lo: binary.BigEndian.Uint64(sum[4:])}
}
