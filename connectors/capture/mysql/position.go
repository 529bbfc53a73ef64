package mysql

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	gomysql "github.com/go-mysql-org/go-mysql/mysql"
	"github.com/go-mysql-org/go-mysql/replication"

	"sluice.io/sluice/connectors/capture"
)

// place is a place in the files of one server.
type place struct {
	File   string `json:"file"`
	Offset uint64 `json:"pos"`
}

// firstOffset is where the events of a file begin.
const firstOffset = 4

func (p place) commit() uint64 {
	number, _ := strconv.ParseUint(p.File[strings.LastIndexByte(p.File, '.')+1:], 10, 64) // the server names its files so
	return number<<40 | p.Offset
}

func (p place) String() string { return fmt.Sprintf("%s:%d", p.File, p.Offset) }

const resumeVersion = 1

// resume is where reading starts again. It is stored, as Position.Resume.
type resume struct {
	Version int    `json:"v"`
	Server  string `json:"server"`
	place
	// Created is the Unix time at which the file was begun. A log that was reset has the same names again.
	Created uint32 `json:"created"`
	// GTIDs names all transactions before the place.
	GTIDs string `json:"gtids,omitempty"`
	// SkipUntil is set after a fail-over. Below that commit the log may have more transactions of GTIDs, so it is read by them.
	SkipUntil uint64 `json:"skipUntil,omitempty,string"`
	// Dropped is columnHistory.dropped, and Judged the result of recreations.stored. Both may be ahead of the place.
	Dropped string `json:"dropped,omitempty"`
	Judged  int64  `json:"judged,omitempty"`
}

func (r resume) position(at place) capture.Position {
	r.Version = resumeVersion
	text, _ := json.Marshal(r) // it has only strings and numbers
	return capture.Position{Commit: at.commit(), Resume: string(text), Text: at.String()}
}

func parseResume(text string) (r resume, err error) {
	if json.Unmarshal([]byte(text), &r) != nil || r.Version != resumeVersion || r.File == "" {
		return r, &capture.Finding{Text: fmt.Sprintf("the stored position %q is not a MySQL or MariaDB position that this release supports: "+
			"reset the connector's offsets, so that it copies all tables again", text)}
	}
	return r, nil
}

// gtid identifies a transaction on all servers. Its number is 0 if it has none.
type gtid struct {
	number         uint64
	uuid           [16]byte // MySQL
	tag            gomysql.Tag
	domain, server uint32 // MariaDB
}

func (g *gtid) appendTo(b []byte, mariaDB bool) []byte {
	switch {
	case g.number == 0:
		return b
	case mariaDB:
		b = append(strconv.AppendUint(b, uint64(g.domain), 10), '-')
		b = append(strconv.AppendUint(b, uint64(g.server), 10), '-')
	default:
		b, _ = (&field{kind: kindUUID}).print(b, g.uuid[:])
		b = append(b, ':')
		if g.tag.String() != "" {
			b = append(append(b, g.tag.String()...), ':')
		}
	}

	return strconv.AppendUint(b, g.number, 10)
}

// gtidSet is a set of transactions: MySQL's intervals, or the last of each of MariaDB's domains.
type gtidSet struct {
	intervals *gomysql.MysqlGTIDSet
	domains   map[uint32]gtid
}

func parseGTIDs(text string, mariaDB bool) (gtidSet, error) {
	if !mariaDB {
		set, err := gomysql.ParseMysqlGTIDSet(strings.Join(strings.Fields(text), ""))
		intervals, _ := set.(*gomysql.MysqlGTIDSet)
		return gtidSet{intervals: intervals}, err
	}

	s := gtidSet{domains: map[uint32]gtid{}}
	for part := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ',' }) {
		var g gtid
		if _, err := fmt.Sscanf(part, "%d-%d-%d", &g.domain, &g.server, &g.number); err != nil {
			return s, fmt.Errorf("%q is not a MariaDB GTID", part)
		}
		s.add(&g)
	}
	return s, nil
}

func (s gtidSet) add(g *gtid) {
	switch {
	case g.number == 0:
	case s.intervals == nil:
		s.domains[g.domain] = *g
	default:
		s.intervals.AddGTIDWithTag(g.uuid, g.tag, int64(g.number))
	}
}

func (s gtidSet) String() string {
	if s.intervals != nil {
		return s.intervals.String()
	}
	var parts []string
	for _, domain := range slices.Sorted(maps.Keys(s.domains)) {
		g := s.domains[domain]
		parts = append(parts, string(g.appendTo(nil, true)))
	}
	return strings.Join(parts, ",")
}

// Attach implements capture.Database.
func (d *database) Attach(ctx context.Context) (capture.Position, error) {
	end, err := readEnd(ctx, d.conn)
	if err != nil {
		return capture.Position{}, err
	}
	if end.Offset > math.MaxUint32 {
		return capture.Position{}, fmt.Errorf("the binary log ends at %s, where reading cannot start: run FLUSH BINARY LOGS", end)
	}

	// MySQL's executed GTIDs lag behind its log; those of commits under way are owned. The few that follow the position do no harm, since
	// they are not newer than the source.
	asks := []string{"SELECT @@global.gtid_owned", "SELECT @@global.gtid_executed"}
	if d.mariaDB {
		asks = []string{fmt.Sprintf("SELECT BINLOG_GTID_POS(%s, %d)", quoteText(end.File), end.Offset)}
	}

	var sets []string
	for _, ask := range asks {
		row, err := d.conn.one(ctx, ask)
		if err != nil {
			return capture.Position{}, fmt.Errorf("read the GTIDs of the binary log: %w", err)
		}
		if row[0] != "" {
			sets = append(sets, gtidOwner.ReplaceAllString(row[0], ""))
		}
	}

	gtids, err := parseGTIDs(strings.Join(sets, ","), d.mariaDB)
	if err != nil {
		return capture.Position{}, err
	}
	s, err := d.openStream(ctx, request{from: end.place})
	if err != nil {
		return capture.Position{}, err
	}
	defer s.close()

	return resume{Server: d.server, place: end.place, Created: s.created, GTIDs: gtids.String()}.position(end.place), nil
}

// gtidOwner matches the session after a GTID in gtid_owned.
var gtidOwner = regexp.MustCompile(`#\d+`)

// positionAt returns the position of the last start of a transaction that is not after at. It reads the file up to there.
func (d *database) positionAt(ctx context.Context, at place) (capture.Position, error) {
	s, err := d.openStream(ctx, request{from: place{at.File, firstOffset}})
	if err != nil {
		return capture.Position{}, err
	}
	defer s.close()

	gtids, _ := parseGTIDs("", d.mariaDB)
	start, created := s.at, s.created
	var last gtid
	for s.at.File == at.File { // The offset may lie after the event that leads to the next file.
		before := s.at
		e, err := s.await(ctx)
		if err != nil {
			return capture.Position{}, err
		}

		// The GTIDs of earlier files are listed among the first events of a file. They count even if the offset precedes that list.
		gtids, err = e.earlierGTIDs(gtids)
		if err != nil {
			return capture.Position{}, err
		}
		if e.typ == replication.MARIADB_START_ENCRYPTION_EVENT { // It precedes the list.
			continue
		}

		if e.typ != eventEnd && !e.begins() && !e.standsAlone() {
			if before.Offset >= at.Offset {
				break
			}
			continue
		}

		if before.Offset > at.Offset {
			break
		}
		gtids.add(&last)
		start = before
		last = gtid{}
		if before.Offset == at.Offset || e.typ == eventEnd {
			break
		}

		if e.begins() {
			head, err := e.transaction()
			last = head.gtid
			if err != nil {
				return capture.Position{}, err
			}
		}
	}

	return resume{Server: d.server, place: start, Created: created, GTIDs: gtids.String()}.position(start), nil
}

// FromDebezium implements capture.Database.
func (d *database) FromDebezium(ctx context.Context, offset map[string]any) (capture.Position, error) {
	refuse := func(format string, args ...any) (capture.Position, error) {
		return capture.Position{}, &capture.Finding{Text: fmt.Sprintf(format, args...)}
	}
	file, _ := offset["file"].(string)
	pos, err := strconv.ParseUint(fmt.Sprint(offset["pos"]), 10, 40)
	if file == "" || err != nil {
		return refuse("an offset of Debezium's connector for MySQL or MariaDB must contain \"file\" and \"pos\": pass it as Kafka Connect " +
			"shows it")
	}
	if s := offset["snapshot"]; s != nil && s != false && s != "false" && offset["snapshot_completed"] != true {
		return refuse("the offset is from a snapshot that Debezium has not finished: start this source without offsets, and it copies all tables")
	}

	ends, err := d.files(ctx)
	if err != nil {
		return capture.Position{}, err
	}

	at := place{file, max(pos, firstOffset)}
	if !holds(ends, at) {
		return refuse("the offset is at %s, but the binary log of %s covers only the range from %s to %s: start this source without offsets, "+
			"and it copies all tables", at, address(d.o), ends[0].File, ends[len(ends)-1])
	}
	return d.positionAt(ctx, at)
}

func holds(ends []place, at place) bool {
	return slices.ContainsFunc(ends, func(end place) bool { return end.File == at.File && end.Offset >= at.Offset })
}

// reopen starts to read at a stored position. On another server it goes by GTIDs, and changes r to that server's terms.
func (d *database) reopen(ctx context.Context, r *resume) (*stream, error) {
	ends, err := d.files(ctx)
	if err != nil {
		return nil, err
	}
	needed, end := r.place, ends[len(ends)-1]
	gap := func(format string, args ...any) (*stream, error) {
		return nil, &capture.GapError{Text: fmt.Sprintf("the source needs the binary log from %s on, but %s; the server's log covers the range "+
			"from %s to %s", needed, fmt.Sprintf(format, args...), ends[0].File, end)}
	}

	moved := r.Server != d.server
	ask := request{from: r.place, replica: d.replicaID()}
	switch {
	case moved && r.GTIDs == "":
		return gap("that position is from server %s, this is server %s, and there are no GTIDs to find the matching position", r.Server, d.server)
	case moved || r.SkipUntil > 0:
		gtids, err := parseGTIDs(r.GTIDs, d.mariaDB)
		if err != nil {
			return gap("that position is from a different kind of server")
		}

		has, err := d.hasAll(ctx, gtids)
		if err != nil {
			return nil, err
		}
		ask.after = &gtids
		if !has {
			return gap("server %s is missing some of the transactions that were read (%s)", d.server, r.GTIDs)
		}
	case !holds(ends, r.place):
		return gap("that part of the log was purged or reset")
	}

	s, err := d.openStream(ctx, ask)
	switch {
	case isError(err, errReadingBinlog):
		return gap("the server cannot send it (%v)", err)
	case err != nil:
		return nil, err
	case moved:
		*r = resume{Server: d.server, place: s.at, Created: s.created, GTIDs: r.GTIDs, SkipUntil: end.commit()}
	case s.at.File == r.File && s.created != r.Created:
		s.close()
		return gap("the log was reset, and that file is a new one")
	}

	return s, nil
}

// hasAll reports whether the server has executed the transactions. MariaDB itself checks the domains that it knows.
func (d *database) hasAll(ctx context.Context, gtids gtidSet) (bool, error) {
	ask := "SELECT @@global.gtid_executed, ''"
	if d.mariaDB {
		ask = "SELECT @@global.gtid_binlog_pos, @@global.gtid_slave_pos"
	}
	row, err := d.conn.one(ctx, ask)
	if err != nil {
		return false, err
	}

	logged, err1 := parseGTIDs(row[0], d.mariaDB)
	applied, err2 := parseGTIDs(row[1], d.mariaDB)
	if err := cmp.Or(err1, err2); err != nil || !d.mariaDB {
		return err == nil && logged.intervals.Contain(gtids.intervals), err
	}

	for domain := range gtids.domains {
		if logged.domains[domain].number == 0 && applied.domains[domain].number == 0 {
			return false, nil
		}
	}

	return true, nil
}
