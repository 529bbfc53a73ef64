//go:build real

package e2e

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"

	"sluice.io/sluice/internal/testkit/mongoserver"
	"sluice.io/sluice/internal/testkit/pgserver"
	"sluice.io/sluice/internal/testkit/proc"
)

// sourcePassword is that of the user app, whom the sources sign in as.
const sourcePassword = "not-in-any-log"

// itemCount is the number of rows that the table items starts with. Its keys stay below twice that.
const itemCount = 1500

// server is a database server. Each of its databases has the table items, with the columns id, n and note.
type server interface {
	// create makes a database, and returns the URL by which app reads it.
	create(t *testing.T, db string) (url string)
	// schema returns the schema of a database's tables.
	schema(db string) string
	// change runs some random transactions.
	change(ctx context.Context, db string, r *rand.Rand) error
	// createLedger adds the ledgerTables to a database, and transfer runs some transactions on them.
	createLedger(t *testing.T, db string)
	transfer(ctx context.Context, db string, r *rand.Rand) error
	// set changes n of one row, which it inserts first if necessary.
	set(t *testing.T, db string, id, n int)
	// rows returns each table's rows as sorted lines, with | between the values.
	rows(t *testing.T, db string) map[string][]string
}

// sqlServer is PostgreSQL, MySQL or MariaDB. Its databases also have the table marks, without a key.
type sqlServer struct {
	scheme, address string
	// try runs statements as an administrator in a database, or outside of any if that is empty.
	try func(db, statements string) (string, error)
}

func startSourcePostgres(t *testing.T) server {
	s := pgserver.Start(t)
	s.Exec(t, "postgres", "CREATE ROLE app LOGIN REPLICATION PASSWORD '"+sourcePassword+"'")
	return &sqlServer{"postgres", fmt.Sprintf("127.0.0.1:%d", s.Port), func(db, statements string) (string, error) {
		if db == "" {
			return s.Try("postgres", statements+" OWNER app")
		}
		return s.Try(db, "SET ROLE app;"+statements)
	}}
}

func sourceMySQL(t *testing.T, m *proc.MySQL) server {
	m.Exec(t, "CREATE USER app@'127.0.0.1' IDENTIFIED BY '"+sourcePassword+"';"+
		"GRANT SELECT, LOCK TABLES, REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO app@'127.0.0.1'")
	return &sqlServer{"mysql", fmt.Sprintf("127.0.0.1:%d", m.Port), func(db, statements string) (string, error) {
		if db != "" {
			statements = "USE " + db + ";" + statements
		}
		return m.Query(statements)
	}}
}

func (s *sqlServer) exec(t *testing.T, db, statements string) string {
	t.Helper()
	out, err := s.try(db, statements)
	if err != nil {
		t.Fatalf("%.300s: %v\n%s", statements, err, out)
	}
	return out
}

func (s *sqlServer) create(t *testing.T, db string) string {
	s.exec(t, "", "CREATE DATABASE "+db)
	script := "CREATE TABLE items (id int PRIMARY KEY, n bigint, note text); CREATE TABLE marks (id int, n bigint, note text);"
	if s.scheme == "postgres" { // long notes are stored out of line, so that updates leave them out
		script += "ALTER TABLE items ALTER note SET STORAGE EXTERNAL; ALTER TABLE marks REPLICA IDENTITY FULL;"
	}

	var values []string
	for id := range itemCount {
		values = append(values, fmt.Sprintf("(%d, 0, '%s')", id, noteOf(id)))
	}
	s.exec(t, db, script+"INSERT INTO items VALUES "+strings.Join(values, ",")+"; INSERT INTO marks VALUES (1, 1, 'a'), (1, 1, 'a');")
	return fmt.Sprintf("%s://app:%s@%s/%s", s.scheme, sourcePassword, s.address, db)
}

// noteOf returns a text, which is long for one number in twenty.
func noteOf(n int) string {
	if n%20 == 0 {
		return strings.Repeat(fmt.Sprint("long", n), 500)
	}
	return fmt.Sprint("note", n)
}

func (s *sqlServer) schema(db string) string {
	if s.scheme == "postgres" {
		return "public"
	}
	return db
}

func (s *sqlServer) change(_ context.Context, db string, r *rand.Rand) error {
	var b strings.Builder
	for range 10 {
		b.WriteString("BEGIN;")
		for range 1 + r.IntN(5) {
			switch id, other, n := r.IntN(2*itemCount), r.IntN(2*itemCount), r.IntN(1000); r.IntN(7) {
			case 0, 1:
				fmt.Fprintf(&b, "DELETE FROM items WHERE id = %d; INSERT INTO items VALUES (%[1]d, %d, '%s');", id, n, noteOf(n))
			case 2:
				fmt.Fprintf(&b, "UPDATE items SET n = n + 1 WHERE id BETWEEN %d AND %d;", id, id+20)
			case 3:
				fmt.Fprintf(&b, "DELETE FROM items WHERE id = %d; UPDATE items SET id = %[1]d WHERE id = %d;", id, other)
			case 4:
				fmt.Fprintf(&b, "INSERT INTO marks VALUES (%d, 1, 'a'), (%[1]d, 1, 'a');", n%10)
			case 5:
				fmt.Fprintf(&b, "UPDATE marks SET n = n + 1 WHERE id = %d;", n%10)
			case 6:
				fmt.Fprintf(&b, "DELETE FROM marks WHERE id = %d AND n > 2;", n%10)
			}
		}

		b.WriteString([]string{"ROLLBACK;", "COMMIT;"}[min(r.IntN(8), 1)])
	}

	if out, err := s.try(db, b.String()); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

func (s *sqlServer) set(t *testing.T, db string, id, n int) {
	if s.exec(t, db, fmt.Sprint("SELECT id FROM items WHERE id = ", id)) == "" {
		s.exec(t, db, fmt.Sprintf("INSERT INTO items VALUES (%d, 0, 'set')", id))
	}
	s.exec(t, db, fmt.Sprintf("UPDATE items SET n = %d WHERE id = %d", n, id))
}

func (s *sqlServer) rows(t *testing.T, db string) map[string][]string {
	out := map[string][]string{}
	for _, table := range []string{"items", "marks"} {
		out[table] = slices.Sorted(strings.FieldsSeq(s.exec(t, db, "SELECT concat(id, '|', n, '|', note) FROM "+table)))
	}
	return out
}

type mongoServer struct{ *mongoserver.Server }

type item struct {
	ID   int    `bson:"_id"`
	N    int    `bson:"n"`
	Note string `bson:"note"`
}

func startSourceMongo(t *testing.T) server {
	s := mongoServer{mongoserver.Start(t)}
	s.Run(t, "admin", `{"createUser": "app", "pwd": "`+sourcePassword+`", "roles": ["readAnyDatabase"]}`)
	return s
}

func (s mongoServer) items(db string) *mongo.Collection {
	return s.Client.Database(db).Collection("items")
}

func (s mongoServer) create(t *testing.T, db string) string {
	s.Run(t, db, `{"create": "items", "changeStreamPreAndPostImages": {"enabled": true}}`)
	var all []item
	for id := range itemCount {
		all = append(all, item{ID: id, Note: noteOf(id)})
	}
	if _, err := s.items(db).InsertMany(t.Context(), all); err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("mongodb://app:%s@%s/%s?authSource=admin", sourcePassword, s.Address, db)
}

func (mongoServer) schema(db string) string { return db }

func (s mongoServer) change(ctx context.Context, db string, r *rand.Rand) error {
	session, err := s.Client.StartSession()
	if err != nil {
		return err
	}
	defer session.EndSession(ctx)

	var writes []mongo.WriteModel
	for range 20 {
		switch id, n := r.IntN(2*itemCount), r.IntN(1000); r.IntN(3) {
		case 0:
			writes = append(writes, mongo.NewReplaceOneModel().SetFilter(bson.M{"_id": id}).SetReplacement(item{id, n, noteOf(n)}).SetUpsert(true))
		case 1:
			writes = append(writes, mongo.NewUpdateManyModel().SetFilter(bson.M{"_id": bson.M{"$gte": id, "$lt": id + 10}}).
				SetUpdate(bson.M{"$inc": bson.M{"n": 1}}))
		case 2:
			writes = append(writes, mongo.NewDeleteOneModel().SetFilter(bson.M{"_id": id}))
		}
	}

	_, err = session.WithTransaction(ctx, func(ctx context.Context) (any, error) { return s.items(db).BulkWrite(ctx, writes) })
	return err
}

func (s mongoServer) set(t *testing.T, db string, id, n int) {
	s.Run(t, db, fmt.Sprintf(`{"update": "items", "updates": [{"q": {"_id": %d}, "u": {"$set": {"n": %d, "note": "set"}}, "upsert": true}]}`,
		id, n))
}

func (s mongoServer) rows(t *testing.T, db string) map[string][]string {
	var all []item
	cursor, err := s.items(db).Find(t.Context(), bson.M{})
	if err == nil {
		err = cursor.All(t.Context(), &all)
	}
	if err != nil {
		t.Fatal(err)
	}

	var lines []string
	for _, x := range all {
		lines = append(lines, fmt.Sprintf("%d|%d|%s", x.ID, x.N, x.Note))
	}
	return map[string][]string{"items": slices.Sorted(slices.Values(lines))}
}
