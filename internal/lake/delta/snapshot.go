package delta

import (
	"errors"
	"fmt"
	"iter"
	"maps"
	"math/bits"
	"strings"
	"time"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta/dv"
)

// Snapshot is the table at one version. It is immutable and safe for concurrent use. Snapshots share everything that
// did not change between them, so keeping many costs little.
type Snapshot struct {
	Version int64
	// Timestamp is the in-commit timestamp if the table has them, else the time of the newest commit's file in a
	// listing, else the clock of its writer.
	Timestamp time.Time
	Protocol  *Protocol
	Metadata  *Metadata

	table   *Table
	schema  schema.Schema
	files   hamt[*Add]
	tombs   hamt[*Remove]
	txns    hamt[*Txn]
	domains map[string]string
	sums    sums
	// ict is the in-commit timestamp of Version in ms, or 0.
	ict int64
	// checkpoint is the newest version with a known checkpoint, or -1.
	checkpoint int64
	// sum is the checksum of the newest commit's bytes, or 0 if they were not read.
	sum uint64
}

// sums are maintained during replay, so that returning them is cheap.
type sums struct {
	bytes   int64
	dvs     int64 // files with a deletion vector
	deleted int64 // rows that deletion vectors delete
	records int64 // rows including deleted ones, of files that have the number
	unknown int64 // number of files that do not have it
}

// Table returns the table that the snapshot is of.
func (s *Snapshot) Table() *Table { return s.table }

// Schema returns the table's schema.
func (s *Snapshot) Schema() schema.Schema { return s.schema }

// Txn returns the progress of an application (D1).
func (s *Snapshot) Txn(appID string) (version int64, ok bool) {
	t, ok := s.txns.get(hash64(appID), func(t *Txn) bool { return t.AppID == appID })
	if !ok {
		return 0, false
	}
	return t.Version, true
}

// TxnVersion is like Txn, but returns -1 for an application without progress.
func (s *Snapshot) TxnVersion(appID string) int64 {
	if version, ok := s.Txn(appID); ok {
		return version
	}
	return -1
}

// Txns iterates over the progress of all applications.
func (s *Snapshot) Txns() iter.Seq[*Txn] { return s.txns.all() }

// NumFiles returns the number of logical files.
func (s *Snapshot) NumFiles() int { return s.files.len() }

// SizeBytes returns the size of all data files.
func (s *Snapshot) SizeBytes() int64 { return s.sums.bytes }

// NumDeletionVectors returns the number of files with a deletion vector.
func (s *Snapshot) NumDeletionVectors() int64 { return s.sums.dvs }

// NumRecords returns the number of live rows. exact is false if there are files without statistics, which are not
// counted.
func (s *Snapshot) NumRecords() (rows int64, exact bool) {
	return s.sums.records - s.sums.deleted, s.sums.unknown == 0
}

// Files iterates over the logical files. The order depends only on the files.
func (s *Snapshot) Files() iter.Seq[*Add] { return s.files.all() }

// File returns a logical file by its path in the log.
func (s *Snapshot) File(path string) (*Add, bool) {
	key := keyPath(path)
	return s.files.get(hash64(key), func(a *Add) bool { return keyPath(a.Path) == key })
}

// Tombstones iterates over the removed files that are still in the log.
func (s *Snapshot) Tombstones() iter.Seq[*Remove] { return s.tombs.all() }

// NumTombstones returns the number of Tombstones.
func (s *Snapshot) NumTombstones() int { return s.tombs.len() }

// Domain returns the configuration of a metadata domain.
func (s *Snapshot) Domain(name string) (configuration string, ok bool) {
	c, ok := s.domains[name]
	return c, ok
}

// Property returns a property from the table's configuration.
func (s *Snapshot) Property(name string) (string, bool) {
	v, ok := s.Metadata.Configuration[name]
	return v, ok
}

// PropertyIs reports whether a property is "true".
func (s *Snapshot) PropertyIs(name string) bool {
	return strings.EqualFold(s.Metadata.Configuration[name], "true")
}

// PlainIntegers reports whether data files must use only the encodings of Parquet version 1, as
// delta.parquet.format.version says. A nil snapshot has no properties.
func (s *Snapshot) PlainIntegers() bool {
	return s != nil && strings.HasPrefix(s.Metadata.Configuration[PropParquetVersion], "1.")
}

// CheckMaintainable returns an *UnsupportedError if we cannot rewrite the table's files and delete unused ones, or nil.
// Constraints and generated columns, which need SQL for new rows, do not prevent it.
func (s *Snapshot) CheckMaintainable() error { return maintainable(s.Protocol, s.schema) }

// CheckWritable returns an *UnsupportedError if we cannot write to the table, or nil.
func (s *Snapshot) CheckWritable() error { return writable(s.Protocol, s.Metadata, s.schema) }

// RowIDColumns returns the physical names of the columns in which a file stores the row ids and row commit versions of
// rows that were moved to it. They are no columns of the table. ok is false if the table does not track rows, so that
// files need none.
func (s *Snapshot) RowIDColumns() (id, version string, ok bool, err error) {
	if !s.PropertyIs(PropEnableRowTracking) {
		return "", "", false, nil
	}
	id, version = s.Metadata.Configuration[PropRowIDColumn], s.Metadata.Configuration[PropRowVersionColumn]
	if id == "" || version == "" {
		return "", "", false, fmt.Errorf("table %s has row tracking, but is missing the properties %s and %s", s.Table().URL(), PropRowIDColumn,
			PropRowVersionColumn)
	}
	return id, version, true, nil
}

// keyPath returns the form of a path for comparisons, since file:///a, file:/a and /a are the same file.
func keyPath(path string) string {
	if rest, ok := strings.CutPrefix(path, "file:"); ok {
		return "/" + strings.TrimLeft(rest, "/")
	}
	return path
}

// replay builds a snapshot from another one, or from nothing.
type replay struct {
	s     *Snapshot // the new snapshot; its maps are in the editors
	files *heditor[*Add]
	tombs *heditor[*Remove]
	txns  *heditor[*Txn]
	// ownDomains reports whether s.domains is not shared.
	ownDomains bool
}

func hashAdd(a *Add) uint64 { return hash64(keyPath(a.Path)) }
func hashTxn(t *Txn) uint64 { return hash64(t.AppID) }

// hashRemove includes the vector: a file whose vector changes with every commit leaves many tombstones with the same
// path.
func hashRemove(r *Remove) uint64 { return hashFile(keyPath(r.Path), r.DeletionVector) }

func hashFile(key string, d *dv.Descriptor) uint64 {
	h := hash64(key)
	if d == nil {
		return h
	}
	h = bits.RotateLeft64(h, 32) ^ hash64(d.PathOrInlineDv)
	if d.Offset != nil {
		h ^= uint64(uint32(*d.Offset)+1) * 0x9e3779b97f4a7c15
	}
	return h
}

// sameVector reports whether two descriptors refer to the same vector.
func sameVector(a, b *dv.Descriptor) bool {
	if a == nil || b == nil {
		return a == b
	}
	if a.StorageType != b.StorageType || a.PathOrInlineDv != b.PathOrInlineDv || (a.Offset == nil) != (b.Offset == nil) {
		return false
	}
	return a.Offset == nil || *a.Offset == *b.Offset
}

// newReplay starts with base, or with an empty table if base is nil.
func newReplay(t *Table, base *Snapshot) *replay {
	s := &Snapshot{table: t, Version: -1, checkpoint: -1}
	if base != nil {
		c := *base
		s = &c
	}
	return &replay{s: s, files: s.files.editing(hashAdd), tombs: s.tombs.editing(hashRemove), txns: s.txns.editing(hashTxn)}
}

func (s *sums) count(a *Add, sign int64) {
	s.bytes += sign * a.Size
	if n, ok := a.NumRecords(); ok {
		s.records += sign * n
	} else {
		s.unknown += sign
	}

	if a.DeletionVector != nil {
		s.dvs += sign
		s.deleted += sign * a.DeletionVector.Cardinality
	}
}

func (r *replay) add(a *Add) {
	key, vector := keyPath(a.Path), a.DeletionVector
	if old, ok := r.files.set(a, func(o *Add) bool { return keyPath(o.Path) == key && sameVector(o.DeletionVector, vector) }); ok {
		r.s.sums.count(old, -1)
	}
	r.s.sums.count(a, 1)
	r.tombs.del(hashFile(key, vector), func(o *Remove) bool { return keyPath(o.Path) == key && sameVector(o.DeletionVector, vector) })
}

func (r *replay) remove(x *Remove) {
	key, vector := keyPath(x.Path), x.DeletionVector
	if old, ok := r.files.del(hash64(key), func(o *Add) bool { return keyPath(o.Path) == key && sameVector(o.DeletionVector, vector) }); ok {
		r.s.sums.count(old, -1)
		c := *x
		c.written = old.ModificationTime
		x = &c
	}
	r.tombs.set(x, func(o *Remove) bool { return keyPath(o.Path) == key && sameVector(o.DeletionVector, vector) })
}

// apply adds the actions of a commit, checkpoint file or compaction. Removes are applied first: a commit has at most
// one action for a logical file, but it may remove a file with the old vector and add it with the new one.
func (r *replay) apply(a *Actions) {
	s := r.s
	if a.Protocol != nil {
		s.Protocol = a.Protocol
	}
	if a.Metadata != nil {
		s.Metadata = a.Metadata
	}

	for _, t := range a.Txns {
		r.txns.set(t, func(o *Txn) bool { return o.AppID == t.AppID })
	}

	for _, x := range a.Removes {
		// A tombstone needs neither statistics nor tags. Checkpoints omit them, and they would take most of its memory.
		if x.Stats != "" || x.Tags != nil {
			c := *x
			c.Stats, c.Tags = "", nil
			x = &c
		}
		r.remove(x)
	}

	for _, x := range a.Adds {
		r.add(x)
	}

	for _, d := range a.Domains {
		if !r.ownDomains {
			s.domains = maps.Clone(s.domains)
			if s.domains == nil {
				s.domains = map[string]string{}
			}
			r.ownDomains = true
		}

		if d.Removed {
			delete(s.domains, d.Domain)
		} else {
			s.domains[d.Domain] = d.Configuration
		}
	}
}

// commit is apply for a whole commit.
func (r *replay) commit(version int64, a *Actions, at time.Time) {
	r.apply(a)
	r.s.Version = version
	r.s.Timestamp = at
	r.s.ict, r.s.sum = 0, a.sum

	if ci := a.CommitInfo; ci != nil {
		switch {
		case ci.InCommitTimestamp != nil && r.s.Metadata != nil && r.s.PropertyIs(PropEnableICT):
			r.s.ict = *ci.InCommitTimestamp
			r.s.Timestamp = timeOfMs(*ci.InCommitTimestamp)
		case at.IsZero() && ci.Timestamp != 0:
			r.s.Timestamp = timeOfMs(ci.Timestamp)
		}
	}
}

// done returns the snapshot, after checking that we may read it.
func (r *replay) done(base *Snapshot) (*Snapshot, error) {
	s := r.s
	s.files = r.files.done()
	s.tombs = r.tombs.done()
	s.txns = r.txns.done()
	if s.Protocol == nil {
		return nil, corrupt(s.table.URL(), s.Version, "_delta_log", fmt.Errorf("no protocol up to this version"))
	}

	if s.Metadata == nil {
		return nil, corrupt(s.table.URL(), s.Version, "_delta_log", fmt.Errorf("no metaData up to this version"))
	}
	if base == nil || base.Protocol != s.Protocol {
		if err := readable(s.Protocol); err != nil {
			return nil, fmt.Errorf("open delta table %s: %w", s.table.URL(), err)
		}
	}

	if base == nil || base.Metadata != s.Metadata {
		if p := s.Metadata.Format.Provider; p != "" && !strings.EqualFold(p, "parquet") {
			return nil, fmt.Errorf("open delta table %s: %w", s.table.URL(), &UnsupportedError{
				Reason: fmt.Sprintf("its files are in the format %q, but Sluice reads only Parquet (use the engine that wrote the table)", p),
			})
		}

		sc, err := s.Metadata.parse()
		if _, ok := errors.AsType[schema.UnknownTypeError](err); ok {
			return nil, fmt.Errorf("open delta table %s: %w", s.table.URL(), &UnsupportedError{
				Reason: fmt.Sprintf("%v (use a newer release, or the engine that wrote the table)", err),
			})
		}

		if err != nil {
			return nil, corrupt(s.table.URL(), s.Version, "_delta_log", fmt.Errorf("schemaString: %w", err))
		}
		s.schema = sc
	}

	return s, nil
}

// next returns the snapshot after one more commit.
func (s *Snapshot) next(version int64, a *Actions, at time.Time) (*Snapshot, error) {
	r := newReplay(s.table, s)
	r.commit(version, a, at)
	return r.done(s)
}
