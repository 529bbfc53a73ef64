package delta

import (
	"context"
	"errors"
	"fmt"
	"sort"

	"github.com/valyala/fastjson"

	"sluice.io/sluice/internal/lake/objstore"
)

// Checksum is the content of a version checksum file (<v>.crc).
type Checksum struct {
	TxnID              string
	TableSizeBytes     int64
	NumFiles           int64
	NumDeletedRecords  *int64
	NumDeletionVectors *int64
	InCommitTimestamp  *int64
	SetTransactions    []*Txn // nil: missing
	Domains            []*DomainMetadata
	Protocol           *Protocol // nil: missing, as in files of old writers
	Metadata           *Metadata // nil: missing, as in files of old writers
}

// ReadChecksum reads the checksum of a version. The error is ErrVersionNotFound if there is none.
func (t *Table) ReadChecksum(ctx context.Context, version int64) (*Checksum, error) {
	name := logDir + versionName(version) + ".crc"
	data, err := t.bucket.Get(ctx, t.key(name))
	if errors.Is(err, objstore.ErrNotFound) {
		return nil, fmt.Errorf("checksum of version %d of %s: %w", version, t.URL(), ErrVersionNotFound)
	}
	if err != nil {
		return nil, fmt.Errorf("checksum of version %d of %s: %w", version, t.URL(), err)
	}

	c, err := parseChecksum(data)
	if err != nil {
		return nil, corrupt(t.URL(), version, name, err)
	}
	return c, nil
}

func parseChecksum(data []byte) (*Checksum, error) {
	var p fastjson.Parser
	v, err := p.ParseBytes(data)
	if err != nil {
		return nil, shorten(err)
	}

	f := fields{v: v}
	c := &Checksum{
		TxnID:              f.str("txnId"),
		TableSizeBytes:     f.int("tableSizeBytes"),
		NumFiles:           f.int("numFiles"),
		NumDeletedRecords:  f.intPtr("numDeletedRecordsOpt"),
		NumDeletionVectors: f.intPtr("numDeletionVectorsOpt"),
		InCommitTimestamp:  f.intPtr("inCommitTimestampOpt"),
	}

	for _, name := range []string{"tableSizeBytes", "numFiles"} {
		if f.get(name) == nil && f.err == nil {
			f.err = errors.New(name + " is missing")
		}
	}

	if f.err != nil {
		return nil, f.err
	}
	if v := f.get("metadata"); v != nil {
		m := fields{v: v}
		c.Metadata, f.err = readMetadata(&m), m.err
	}
	if v := f.get("protocol"); v != nil {
		p := fields{v: v}
		c.Protocol, f.err = readProtocol(&p), errors.Join(f.err, p.err)
	}
	if f.err != nil {
		return nil, f.err
	}

	if v := f.get("setTransactions"); v != nil {
		c.SetTransactions = []*Txn{}
		for _, x := range v.GetArray() {
			g := fields{v: x}
			c.SetTransactions = append(c.SetTransactions, &Txn{AppID: g.need("appId"), Version: g.int("version"), LastUpdated: g.int("lastUpdated")})
			f.err = errors.Join(f.err, g.err)
		}
	}

	if v := f.get("domainMetadata"); v != nil {
		c.Domains = []*DomainMetadata{}
		for _, x := range v.GetArray() {
			g := fields{v: x}
			c.Domains = append(c.Domains, &DomainMetadata{
				Domain:        g.need("domain"),
				Configuration: g.str("configuration"),
				Removed:       g.bool("removed"),
			})
			f.err = errors.Join(f.err, g.err)
		}
	}

	if f.err != nil {
		return nil, f.err
	}
	return c, nil
}

// Compare describes the differences between the checksum and a snapshot of its version. Any difference means that one
// of them is damaged.
func (c *Checksum) Compare(s *Snapshot) []string {
	var out []string
	differ := func(what string, crc, got any) {
		if fmt.Sprint(crc) != fmt.Sprint(got) {
			out = append(out, fmt.Sprintf("%s: %v by the checksum, %v by the log", what, crc, got))
		}
	}

	differ("files", c.NumFiles, s.NumFiles())
	differ("bytes", c.TableSizeBytes, s.SizeBytes())
	if c.NumDeletionVectors != nil {
		differ("deletion vectors", *c.NumDeletionVectors, s.sums.dvs)
	}
	if c.NumDeletedRecords != nil {
		differ("deleted rows", *c.NumDeletedRecords, s.sums.deleted)
	}
	if c.Protocol != nil && !c.Protocol.equal(s.Protocol) {
		differ("protocol", *c.Protocol, *s.Protocol)
	}

	if c.Metadata != nil {
		differ("metaData.id", c.Metadata.ID, s.Metadata.ID)
		if c.Metadata.SchemaString != s.Metadata.SchemaString {
			out = append(out, "the schemas differ")
		}
	}

	if c.SetTransactions != nil {
		for _, x := range c.SetTransactions {
			got, _ := s.Txn(x.AppID)
			differ("txn "+x.AppID, x.Version, got)
		}
		differ("number of txns", len(c.SetTransactions), s.txns.len())
	}

	for _, d := range c.Domains {
		if !d.Removed {
			got, _ := s.Domain(d.Domain)
			differ("domain "+d.Domain, d.Configuration, got)
		}
	}
	sort.Strings(out)
	return out
}
